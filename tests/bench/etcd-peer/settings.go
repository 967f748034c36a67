package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"
)

// printSettings reads a configuration file with etcd's own reader and prints every setting as JSON, by the name of its flag.
// A value is a list of texts: one for each item of a list, one for anything else, and none for an empty text.
func printSettings(path string) {
	cfg, err := embed.ConfigFromFile(path)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	all := map[string][]string{}
	set := func(name string, value any) {
		all[name] = []string{}
		switch v := value.(type) {
		case []string:
			all[name] = append(all[name], v...)
		case []url.URL:
			for _, u := range v {
				all[name] = append(all[name], u.String())
			}
		case map[string]struct{}:
			all[name] = append(all[name], slices.Sorted(maps.Keys(v))...)
		default:
			if text := fmt.Sprint(v); text != "" {
				all[name] = []string{text}
			}
		}
	}
	fields := reflect.ValueOf(cfg).Elem()
	for i := range fields.NumField() {
		name, _, _ := strings.Cut(fields.Type().Field(i).Tag.Get("json"), ",")
		if name != "" && name != "-" && fields.Field(i).Kind() != reflect.Struct {
			set(name, fields.Field(i).Interface())
		}
	}
	set("listen-peer-urls", cfg.ListenPeerUrls)
	set("listen-client-urls", cfg.ListenClientUrls)
	set("listen-client-http-urls", cfg.ListenClientHttpUrls)
	set("listen-metrics-urls", cfg.ListenMetricsUrls)
	set("initial-advertise-peer-urls", cfg.AdvertisePeerUrls)
	set("advertise-client-urls", cfg.AdvertiseClientUrls)
	set("cors", cfg.CORS)
	set("host-whitelist", cfg.HostWhitelist)
	set("socket-reuse-port", cfg.SocketOpts.ReusePort)
	set("auto-tls", cfg.ClientAutoTLS)
	set("peer-auto-tls", cfg.PeerAutoTLS)
	set("peer-client-cert-file", cfg.PeerTLSInfo.ClientCertFile)
	set("peer-client-key-file", cfg.PeerTLSInfo.ClientKeyFile)
	set("peer-skip-client-san-verification", cfg.PeerTLSInfo.SkipClientSANVerify)
	security := func(prefix, side string, info *transport.TLSInfo) {
		set(prefix+"cert-file", info.CertFile)
		set(prefix+"key-file", info.KeyFile)
		set(prefix+"trusted-ca-file", info.TrustedCAFile)
		set(prefix+"client-cert-auth", info.ClientCertAuth)
		set(side+"-crl-file", info.CRLFile)
		set(side+"-cert-allowed-cn", info.AllowedCNs)
		set(side+"-cert-allowed-hostname", info.AllowedHostnames)
	}
	security("", "client", &cfg.ClientTLSInfo)
	security("peer-", "peer", &cfg.PeerTLSInfo)
	json.NewEncoder(os.Stdout).Encode(all)
}
