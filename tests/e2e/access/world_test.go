// Package access tests who gets at which key: by every way that leads to one, and after rights, secrets or clusters change.
package access

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"quorumfs.test/e2e/cluster"
)

func TestMain(m *testing.M) { cluster.Main(m) }

// Every user of these tests has this password, unless the test is about passwords.
const password = "password"

// withFlags gives every node these flags and a cheap password hash.
func withFlags(flags ...string) func(*cluster.Node) []string {
	return func(*cluster.Node) []string { return append([]string{"--bcrypt-cost", "4"}, flags...) }
}

func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), cluster.Bound)
	t.Cleanup(cancel)
	return ctx
}

func must[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// client logs in as the user, or not at all if the name is empty.
func client(t testing.TB, n *cluster.Node, user string) *clientv3.Client {
	t.Helper()
	config := clientv3.Config{Endpoints: []string{n.Endpoint()}, DialTimeout: cluster.Bound, Logger: zap.NewNop()}
	if user != "" {
		config.Username, config.Password = user, password
	}
	c := must(clientv3.New(config))(t)
	t.Cleanup(func() { c.Close() })
	return c
}

// dial makes a connection that neither logs in nor repeats calls.
func dial(t testing.TB, n *cluster.Node) *grpc.ClientConn {
	t.Helper()
	conn := must(grpc.NewClient(n.Endpoint(), grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func logIn(t testing.TB, n *cluster.Node, user, password string) string {
	t.Helper()
	return must(pb.NewAuthClient(dial(t, n)).Authenticate(within(t), &pb.AuthenticateRequest{Name: user, Password: password}))(t).Token
}

func showing(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "token", token)
}

func read(t testing.TB, conn *grpc.ClientConn, token, key string) error {
	_, err := pb.NewKVClient(conn).Range(showing(within(t), token), &pb.RangeRequest{Key: []byte(key)})
	return err
}

// addUser adds a user with a role of the same name. Each permission is the arguments of `role grant-permission` behind the role.
func addUser(t testing.TB, n *cluster.Node, c *clientv3.Client, name string, permissions ...[]string) {
	t.Helper()
	cluster.Until(t, "the cluster's version has users", func() (bool, string) {
		var st struct {
			Version string `json:"cluster_version"`
		}
		err := n.CtlJSON(&st, "status")
		return err == nil && st.Version >= "0.3", st.Version
	})
	must(c.UserAdd(within(t), name, password))(t)
	must(c.RoleAdd(within(t), name))(t)
	must(c.UserGrantRole(within(t), name, name))(t)
	for _, p := range permissions {
		n.MustCtl(append([]string{"role", "grant-permission", name}, p...)...)
	}
}

func below(access, prefix string) []string { return []string{access, prefix, "--prefix"} }
