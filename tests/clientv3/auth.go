package clientv3

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"quorumfs.test/e2e/cluster"
)

// as is a client that shows a password.
func as(t *testing.T, user, password string, nodes ...*cluster.Node) *clientv3.Client {
	t.Helper()
	var endpoints []string
	for _, n := range nodes {
		endpoints = append(endpoints, n.Endpoint())
	}
	c, err := NewClient(t, clientv3.Config{Endpoints: endpoints, DialTimeout: cluster.Bound, TLS: cluster.ClientTLS(), Logger: zap.NewNop(),
		Username: user, Password: password})
	if err != nil {
		t.Fatalf("%s: %v", user, err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// plain is a connection that shows nothing by itself.
func plain(t *testing.T, n *cluster.Node) *grpc.ClientConn { return connect(t, n).ActiveConnection() }

// people gives the cluster root, and ann, who may write below /ann/, and turns authentication on.
func people(n *cluster.Node) {
	n.MustCtl("user", "add", "root:rootpw")
	n.MustCtl("user", "add", "ann:annpw")
	n.MustCtl("role", "add", "r")
	n.MustCtl("role", "grant-permission", "r", "readwrite", "/ann/", "--prefix")
	n.MustCtl("user", "grant-role", "ann", "r")
	n.MustCtl("auth", "enable")
}

func code(t *testing.T, what string, err error, want codes.Code, text string) {
	t.Helper()
	got := status.Code(err)
	if e, ok := err.(interface{ Code() codes.Code }); ok { // clientv3's own
		got = e.Code()
	}
	if err == nil || !strings.Contains(err.Error(), text) || got != want {
		t.Errorf("%s: %v, wanted %v %s", what, err, want, text)
	}
}

// Auth: users on a cluster of three. A token of one member is good for the others, and after their restart; rights change for all at once; an
// operator with the node's socket gets back in when root's password is lost.
func Auth(t *testing.T, _, _ *cluster.Cluster) {
	c := cluster.Start(t, cluster.Options{Nodes: 3, Flags: func(*cluster.Node) []string { return []string{"--bcrypt-cost", "4"} }})
	people(c.Nodes[0])
	token := tokenOf(t, c.Nodes[0], "ann", "annpw")
	for _, n := range c.Nodes {
		cluster.Until(t, "ann's token at "+n.Name, func() (bool, string) {
			_, err := pb.NewKVClient(plain(t, n)).Put(shows(t, token), &pb.PutRequest{Key: []byte("/ann/" + n.Name)})
			return err == nil, fmt.Sprint(err)
		})
	}
	c.Nodes[1].Kill()
	c.Nodes[1].Start()
	if _, err := pb.NewKVClient(plain(t, c.Nodes[1])).Put(shows(t, token), &pb.PutRequest{Key: []byte("/ann/again")}); err != nil {
		t.Errorf("the token after a restart: %v", err)
	}
	ann := as(t, "ann", "annpw", c.Nodes...)
	_, err := ann.Put(within(t), "/bob/x", "1")
	code(t, "a key of others", err, codes.PermissionDenied, "permission denied")
	_, err = ann.Txn(within(t)).If(clientv3.Compare(clientv3.Version("/ann/x"), "=", 7)).Then(clientv3.OpDelete("/bob/x")).Else(clientv3.OpGet("/ann/x")).Commit()
	code(t, "the branch that is not taken", err, codes.PermissionDenied, "permission denied")
	if w := <-ann.Watch(within(t), "/bob/", clientv3.WithPrefix()); w.Err() == nil || !strings.Contains(w.Err().Error(), "permission denied") {
		t.Errorf("a watch of others' keys: %v", w.Err())
	}
	c.Nodes[2].MustCtl("role", "grant-permission", "r", "read", "/bob/", "--prefix")
	if _, err := ann.Get(within(t), "/bob/", clientv3.WithPrefix()); err != nil {
		t.Errorf("with a new permission: %v", err)
	}
	_, err = pb.NewKVClient(plain(t, c.Nodes[0])).Put(within(t), &pb.PutRequest{Key: []byte("a")})
	code(t, "nobody", err, codes.InvalidArgument, "user name is empty")
	bad(t, c.Nodes[0], token)
	passwd := exec.Command(cluster.Program("quorumctl"), "--socket", c.Nodes[0].Socket(), "user", "passwd", "root")
	passwd.Stdin = strings.NewReader("new\n")
	if out, err := passwd.CombinedOutput(); err != nil {
		t.Fatalf("user passwd root: %v: %s", err, out)
	}
	tokenOf(t, c.Nodes[0], "root", "new")
	_, err = pb.NewAuthClient(plain(t, c.Nodes[0])).Authenticate(within(t), &pb.AuthenticateRequest{Name: "root", Password: "rootpw"})
	code(t, "root's old password", err, codes.InvalidArgument, "authentication failed")
	c.Nodes[0].MustCtl("user", "delete", "ann")
	_, err = pb.NewKVClient(plain(t, c.Nodes[0])).Put(shows(t, token), &pb.PutRequest{Key: []byte("/ann/x")})
	code(t, "the token of a user who is gone", err, codes.Unauthenticated, "invalid auth token")
}

// bad: names, passwords and tokens that are none, each with a clear answer.
func bad(t *testing.T, n *cluster.Node, token string) {
	t.Helper()
	auth := pb.NewAuthClient(plain(t, n))
	root := tokenOf(t, n, "root", "rootpw")
	for _, x := range []struct {
		name, password string
		want           codes.Code
		text           string
	}{
		{"", "pw", codes.InvalidArgument, "user name is empty"},
		{strings.Repeat("n", 10000), "pw", codes.InvalidArgument, "name too long"},
		{"p73", strings.Repeat("p", 73), codes.Unknown, "72 bytes"},
		{"p10000", strings.Repeat("p", 10000), codes.Unknown, "72 bytes"},
		{"zero", "a\x00b", codes.InvalidArgument, "NUL byte"},
		{"p72", strings.Repeat("p", 72), codes.OK, ""},
		{"Zoë", "naïve", codes.OK, ""},
		{"empty", "", codes.OK, ""},
	} {
		_, err := auth.UserAdd(shows(t, root), &pb.AuthUserAddRequest{Name: x.name, Password: x.password})
		if status.Code(err) != x.want || (err != nil && !strings.Contains(err.Error(), x.text)) {
			t.Errorf("user %.20q with a password of %d bytes: %v", x.name, len(x.password), err)
		}
		if x.want == codes.OK {
			tokenOf(t, n, x.name, x.password)
		}
	}
	tokenOf(t, n, "p72", strings.Repeat("p", 72)+" and what bcrypt does not look at")
	for _, password := range []string{strings.Repeat("p", 71) + "qp", "a\x00b", ""} {
		_, err := auth.Authenticate(within(t), &pb.AuthenticateRequest{Name: "p72", Password: password})
		code(t, "a wrong password", err, codes.InvalidArgument, "authentication failed")
	}
	for _, cut := range []string{token[:len(token)-1], token[1:], token + "A", "x", ".", strings.Replace(token, ".", "", 1), strings.Repeat("A", 9000)} {
		_, err := pb.NewKVClient(plain(t, n)).Put(shows(t, cut), &pb.PutRequest{Key: []byte("/ann/x")})
		code(t, fmt.Sprintf("token %.12q..", cut), err, codes.Unauthenticated, "invalid auth token")
	}
}

func tokenOf(t *testing.T, n *cluster.Node, user, password string) string {
	t.Helper()
	a, err := pb.NewAuthClient(plain(t, n)).Authenticate(within(t), &pb.AuthenticateRequest{Name: user, Password: password})
	if err != nil {
		t.Fatalf("%s: %v", user, err)
	}
	return a.Token
}

func shows(t *testing.T, token string) context.Context {
	return metadata.AppendToOutgoingContext(within(t), "token", token)
}

// publicPEM is the public key in one of the forms that etcd reads: alone, in RSA's own form, or in a certificate.
func publicPEM(method string, key crypto.Signer) []byte {
	block := &pem.Block{Type: "PUBLIC KEY"}
	block.Bytes, _ = x509.MarshalPKIXPublicKey(key.Public())
	switch method {
	case "RS256", "ES256":
		about := &x509.Certificate{SerialNumber: big.NewInt(1)}
		block.Type = "CERTIFICATE"
		block.Bytes, _ = x509.CreateCertificate(rand.Reader, about, about, key.Public(), key)
	case "PS384":
		block.Type, block.Bytes = "RSA PUBLIC KEY", x509.MarshalPKCS1PublicKey(key.Public().(*rsa.PublicKey))
	}
	return pem.EncodeToMemory(block)
}

// AuthJWT: tokens that others can read, with each kind of key; they are void after any change of users, and clients fetch new ones.
func AuthJWT(t *testing.T, _, _ *cluster.Cluster) {
	dir := cluster.TempDir(t)
	rsaKey, _ := rsa.GenerateKey(rand.Reader, 2048)
	ecKey, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	_, edKey, _ := ed25519.GenerateKey(rand.Reader)
	for method, key := range map[string]crypto.Signer{"RS256": rsaKey, "PS384": rsaKey, "ES256": ecKey, "EdDSA": edKey, "HS512": nil} {
		t.Run(method, func(t *testing.T) {
			private, public := filepath.Join(dir, method+".key"), filepath.Join(dir, method+".pub")
			spec := "jwt,sign-method=" + method + ",ttl=1m,priv-key=" + private
			if key == nil {
				os.WriteFile(private, bytes.Repeat([]byte("secret"), 10), 0o600)
			} else {
				der, _ := x509.MarshalPKCS8PrivateKey(key)
				os.WriteFile(private, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)
				os.WriteFile(public, publicPEM(method, key), 0o600)
				spec += ",pub-key=" + public
			}
			c := cluster.Start(t, cluster.Options{Flags: func(*cluster.Node) []string { return []string{"--auth-token", spec} }})
			people(c.Nodes[0])
			token := tokenOf(t, c.Nodes[0], "ann", "annpw")
			if strings.Count(token, ".") != 2 {
				t.Fatalf("token %s", token)
			}
			kv := pb.NewKVClient(plain(t, c.Nodes[0]))
			if _, err := kv.Put(shows(t, token), &pb.PutRequest{Key: []byte("/ann/x")}); err != nil {
				t.Fatal(err)
			}
			_, err := kv.Put(shows(t, token[:len(token)-6]+"AAAAAA"), &pb.PutRequest{Key: []byte("/ann/x")})
			code(t, "another signature", err, codes.Unauthenticated, "invalid auth token")
			ann := as(t, "ann", "annpw", c.Nodes[0])
			c.Nodes[0].MustCtl("role", "add", "other")
			_, err = kv.Put(shows(t, token), &pb.PutRequest{Key: []byte("/ann/x")})
			code(t, "an old token", err, codes.InvalidArgument, "revision of auth store is old")
			if _, err := ann.Put(within(t), "/ann/x", "1"); err != nil {
				t.Errorf("a client that fetches a new one: %v", err)
			}
		})
	}
}
