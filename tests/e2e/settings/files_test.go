package settings

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"strings"
)

// examples are forms that the generator does not make. etcd refuses some of them; those prove nothing and are left out.
var examples = []string{
	"", "# nothing\n", "---\n", "~\n", "{}\n", "---\nname: a\n...\n", "%YAML 1.1\n---\nname: a\n", "name: a\n---\nname: b\n",
	"%TAG !y! tag:yaml.org,2002:\n---\nmax-txn-ops: !y!int '0x10'\n", "--- !!map\nname: a\n", "--- &all\nname: a\n",
	"? name\n: a\n", "\"name\": a\n'data-dir': /d\n", "  name: a\n  data-dir: /d\n", "name:\ta\n", "name:\n  a\n",
	"name: a\nname: b\n", "name: a\nname:\n", "name: a\n<<: {name: b}\n", "<<: {name: b}\nname: a\n", "<<: {name: b}\nname:\n",
	"<<: [{name: a}, {name: b, data-dir: /d}]\n", "<<: {name: a}\n<<: {name: b}\n", "'<<': {name: a}\n", "!!merge <<: {name: a}\n",
	"x: &v a\ny: &v b\nname: *v\n", "x: &k name\n*k : a\n", "1: a\ntrue: b\n1.5: c\nname: a\n", "x-deep: {a: [b, {c: d}]}\n",
	"name: !!str null\n", "name: 'null'\n", "name: !!null ''\n", "name: !custom a\n", "name: !!str 010\n", "name: '010'\n",
	"name: 2001-01-01\n", "name: 1:30\n", "name: a#b\n", "name: a # b\n", "name: 'it''s'\n", "name: \"\\x61\\u00e4\"\n",
	"data-dir: /a\n  b\n", "data-dir: \"/a\\\n  b\"\n", "data-dir: |\n  /d\n", "data-dir: >+\n  /d\n\n", "data-dir: C:\\d\n",
	"max-txn-ops: 08\n", "max-txn-ops: 1.\n", "max-txn-ops: .5e1\n", "max-txn-ops: 0X1f\n", "max-txn-ops: !!float 5\n",
	"quota-backend-bytes: -0x10\n", "quota-backend-bytes: -1\n", "quota-backend-bytes: 8.589934592e+09\n", "quota-backend-bytes: -0\n",
	"self-signed-cert-validity: 0\n", "grpc-keepalive-interval: 0\n", "snapshot-count: 0\n", "log-outputs: [default]\n",
	"listen-peer-urls: 'http://127.0.0.1:1, http://127.0.0.1:2 '\n",
	"listen-peer-urls: >\n  http://127.0.0.1:1,\n  http://127.0.0.1:2\n",
	"listen-peer-urls: |\n  http://127.0.0.1:1,\n  http://127.0.0.1:2\n",
	"cors: 'http://a:1, http://b:2'\n", "cors: '*'\nhost-whitelist: '*'\n", "socket-options: {reuse-port: on}\n",
	"client-transport-security:\n", "client-transport-security: {}\n", "client-transport-security: {allowed-cn: []}\n",
	"client-transport-security: {allowed-cn: ~, skip-client-san-verification: true}\n",
	"client-transport-security: {trusted-ca-file: /a, allowed-cn: [' a', 'b\\', c\\d]}\n",
	"client-transport-security: &tls {trusted-ca-file: /a, allowed-cn: [a]}\npeer-transport-security: *tls\n",
	"client-transport-security: &tls {trusted-ca-file: /a, allowed-cn: [a]}\npeer-transport-security:\n  <<: *tls\n  allowed-cn: [b]\n",
	"<<: {peer-transport-security: {trusted-ca-file: /a}}\npeer-transport-security: {auto-tls: true}\n",
	"{\n\t\"name\": \"a\",\n\t\"data-dir\": \"\\/d\",\n\t\"peer-transport-security\": {\"auto-tls\": true}\n}",
	"\xef\xbb\xbfname: a\r\ndata-dir: /d\r\n", "name: a\rdata-dir: /d\r",
}

// The value of a setting is a string, an int, a bool, a []string, or a []setting for a section.
type setting struct {
	key   string
	value any
}

// A writer makes a valid configuration and writes each part of it in a random one of YAML's forms.
type writer struct {
	*rand.Rand
	anchors []string // lines that define them; they stand at the start of the file
}

func (w *writer) one(of ...string) string { return of[w.IntN(len(of))] }

// some picks groups of settings that belong together.
func (w *writer) some(percent int, groups ...[]setting) (all []setting) {
	for _, group := range groups {
		if w.IntN(100) < percent {
			all = append(all, group...)
		}
	}
	w.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func (w *writer) security() []setting {
	allowed := setting{"allowed-cn", []string{"app", "Doe, Jane", "a b"}[:1+w.IntN(3)]}
	if w.IntN(2) == 0 {
		allowed = setting{"allowed-hostname", []string{"a.example.org", "10.0.0.1"}[:1+w.IntN(2)]}
	}
	return w.some(70, []setting{{"cert-file", "/tls/a.pem"}, {"key-file", "/tls/a.key"}}, []setting{{"auto-tls", w.IntN(2) == 0}},
		[]setting{{"trusted-ca-file", "/tls/ca.pem"}, {"client-cert-auth", w.IntN(2) == 0}, allowed})
}

func (w *writer) settings() []setting {
	const second = 1000000000
	all := w.some(80, []setting{{"client-transport-security", w.security()}}, []setting{{"peer-transport-security", w.security()}})
	return append(all, w.some(15,
		[]setting{{"name", "m1"}, {"initial-advertise-peer-urls", "http://10.0.0.1:1"},
			{"initial-cluster", "m1=http://10.0.0.1:1,m2=http://10.0.0.2:1"}},
		[]setting{{"listen-client-urls", "http://10.0.0.1:2,http://127.0.0.1:2"}, {"advertise-client-urls", "http://10.0.0.1:2"}},
		[]setting{{"data-dir", "/var/lib/my data"}, {"wal-dir", "/wal"}},
		[]setting{{"heartbeat-interval", 50 + w.IntN(50)}, {"election-timeout", 1000 * (1 + w.IntN(9))}},
		[]setting{{"snapshot-count", 1 + w.IntN(99999)}, {"snapshot-catchup-entries", 1 + w.IntN(999)}},
		[]setting{{"quota-backend-bytes", (1 + w.IntN(8)) << 30}},
		[]setting{{"max-txn-ops", 1 + w.IntN(999)}, {"max-request-bytes", 1024 << w.IntN(12)}, {"max-concurrent-streams", 64}},
		[]setting{{"grpc-keepalive-min-time", (1 + w.IntN(9)) * second}, {"watch-progress-notify-interval", 90 * second}},
		[]setting{{"auth-token-ttl", 1 + w.IntN(999)}, {"bcrypt-cost", 4 + w.IntN(9)}, {"auth-token", "jwt,pub-key=/k,sign-method=RS256"}},
		[]setting{{"strict-reconfig-check", w.IntN(2) == 0}, {"enable-grpc-gateway", w.IntN(2) == 0}, {"force-new-cluster", w.IntN(2) == 0}},
		[]setting{{"cipher-suites", []string{"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"}}},
		[]setting{{"tls-max-version", "TLS1.2"}, {"self-signed-cert-validity", 1 + w.IntN(9)}},
		[]setting{{"host-whitelist", "a.example.org,b.example.org"}, {"cors", "https://a.example.org:1"}},
		[]setting{{"auto-compaction-mode", "periodic"}, {"auto-compaction-retention", "90m"}, {"log-level", "warn"}},
		[]setting{{"socket-options", []setting{{"reuse-port", true}}}},
	)...)
}

// inline writes a value so that it fits on a line and into a list in brackets. Sometimes it is an alias.
func (w *writer) inline(value any) (text string) {
	switch v := value.(type) {
	case string:
		text = w.one(`'`+v+`'`, `"`+v+`"`, `!!str "`+v+`"`, fmt.Sprintf(`"\x%02x%s"`, v[0], v[1:]),
			"!!binary "+base64.StdEncoding.EncodeToString([]byte(v)))
	case int:
		text = fmt.Sprintf(w.one("%d", "%d", "+%d", "%#x", "0%o", "0o%o", "%#b", "%d.0", "%d0e-1", "%d_", "!!int '%d'"), v)
	case bool:
		text = w.one("false", "False", "FALSE", "no", "No", "n", "off", "OFF", "!!bool 'false'")
		if v {
			text = w.one("true", "True", "TRUE", "yes", "YES", "y", "on", "On", "!!bool 'true'")
		}
	case []string:
		var items []string
		for _, item := range v {
			items = append(items, w.inline(item))
		}
		text = "[" + strings.Join(items, ", ") + w.one("]", ", ]")
	case []setting:
		var items []string
		for _, s := range w.merged(v) {
			items = append(items, w.key(s.key)+": "+w.inline(s.value))
		}
		text = "{" + strings.Join(items, ", ") + "}"
	}
	if w.IntN(6) > 0 {
		return text
	}
	w.anchors = append(w.anchors, fmt.Sprintf("x-anchor-%d: &a%[1]d %s\n", len(w.anchors), text))
	return fmt.Sprintf("*a%d ", len(w.anchors)-1)
}

func (w *writer) key(name string) string {
	if name == "<<" {
		return name
	}
	return w.one(name, name, name, name, `"`+name+`"`, strings.ToUpper(name[:1])+name[1:])
}

// merged sometimes moves the first settings of a section behind a merge key.
func (w *writer) merged(all []setting) []setting {
	if len(all) == 0 || w.IntN(3) > 0 {
		return all
	}
	n := 1 + w.IntN(len(all))
	return append([]setting{{"<<", all[:n]}}, all[n:]...)
}

func (w *writer) block(all []setting, indent string) (text string) {
	for _, s := range w.merged(all) {
		text += indent + w.key(s.key) + ":"
		if w.IntN(3) == 0 {
			text += " " + w.inline(s.value) + w.one("\n", " # a comment\n", "\n\n")
			continue
		}
		switch v := s.value.(type) {
		case string:
			text += w.one(" ", " ", "\n"+indent+"  ", " |-\n"+indent+"  ", " >-\n"+indent+"   ") + v + "\n"
		case []string:
			dash := "\n" + indent + w.one("- ", "  - ")
			text += dash + strings.Join(v, dash) + "\n"
		case []setting:
			if len(v) == 0 {
				text += " {}"
			}
			text += "\n" + w.block(v, indent+w.one("  ", "    "))
		default:
			text += " " + w.inline(v) + "\n"
		}
	}
	return text
}

func randomFiles(seed uint64, count int) (files []string) {
	random := rand.New(rand.NewPCG(seed, 0))
	for range count {
		w := writer{Rand: random}
		body := w.block(w.settings(), "")
		files = append(files, strings.ReplaceAll(w.one("", "---\n")+strings.Join(w.anchors, "")+body, "\n", w.one("\n", "\n", "\r\n")))
	}
	return files
}
