// Package settings compares the settings that quorumfsd takes from a configuration file with those that etcd's reader takes.
package settings

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumfs.test/e2e/cluster"
)

func TestMain(m *testing.M) { cluster.Main(m) }

const recording = "testdata/etcd-3.6.4.jsonl"

// settings has the items of each flag's value.
type settings map[string][]string

// A reading is a file and those of etcd's settings that differ from its defaults. The first reading has all defaults instead.
type reading struct {
	File     string
	Settings settings
}

func write(t *testing.T, dir, content string) string {
	path := filepath.Join(dir, "etcd.yaml")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// askEtcd leaves out the files that etcd refuses.
func askEtcd(t *testing.T, files []string) (all []reading) {
	program, dir := cluster.EtcdProgram(t), cluster.TempDir(t)
	for _, file := range append([]string{""}, files...) {
		r := reading{File: file}
		out, err := exec.Command(program, "--print-settings", write(t, dir, file)).Output()
		if e, ok := err.(*exec.ExitError); ok && len(all) > 0 {
			t.Logf("etcd refuses %q: %.200s", file, e.Stderr)
			continue
		}
		if err != nil || json.Unmarshal(out, &r.Settings) != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if len(all) > 0 {
			maps.DeleteFunc(r.Settings, func(name string, v []string) bool { return slices.Equal(v, all[0].Settings[name]) })
		}
		all = append(all, r)
	}
	if len(all) < len(files)*9/10 {
		t.Fatalf("etcd accepts only %d of %d files", len(all), len(files))
	}
	return all
}

var (
	isList   = regexp.MustCompile(`-urls$|-allowed-|^(cors|host-whitelist|cipher-suites|log-outputs)$`)
	listItem = regexp.MustCompile(`(?s)(\\.|[^,\\])+`)
)

// items writes a value of quorumfsd as etcd-peer does.
func items(name, value string) []string {
	if d, err := time.ParseDuration(value); err == nil && strings.HasSuffix(value, "ns") {
		return []string{d.String()}
	}
	if !isList.MatchString(name) {
		return []string{value}
	}
	all := listItem.FindAllString(value, -1)
	for i := range all {
		all[i] = strings.NewReplacer(`\,`, ",", `\\`, `\`).Replace(all[i])
	}
	return all
}

func compare(t *testing.T, readings []reading) {
	cluster.Need(t, "e2e/settings")
	defaults, dir := readings[0].Settings, cluster.TempDir(t)
	for _, r := range readings[1:] {
		out, err := exec.Command(cluster.Program("e2e/settings"), "--config-file", write(t, dir, r.File)).Output()
		if err != nil {
			t.Errorf("etcd accepts this file, but quorumfsd says %s%s", out, r.File)
			continue
		}
		ours := settings{}
		for _, word := range strings.FieldsFunc(string(out), func(c rune) bool { return c == 0 }) {
			name, value, _ := strings.Cut(strings.TrimPrefix(word, "--"), "=")
			if v := items(name, value); !slices.Equal(v, defaults[name]) {
				ours[name] = v
			}
		}
		if !maps.EqualFunc(ours, r.Settings, slices.Equal) {
			t.Errorf("quorumfsd has %q\netcd has %q\n%s", ours, r.Settings, r.File)
		}
	}
	t.Logf("%d files", len(readings)-1)
}

// SETTINGS_RECORD=1 asks etcd again and rewrites the recording.
func TestFilesGiveTheSettingsThatEtcdGave(t *testing.T) {
	var readings []reading
	if os.Getenv("SETTINGS_RECORD") != "" {
		var text strings.Builder
		lines := json.NewEncoder(&text)
		lines.SetEscapeHTML(false)
		for _, r := range askEtcd(t, append(randomFiles(1, 100), examples...)) {
			lines.Encode(r)
		}
		if err := os.WriteFile(recording, []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.Open(recording)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for lines := json.NewDecoder(file); lines.More(); {
		var r reading
		if err := lines.Decode(&r); err != nil {
			t.Fatal(err)
		}
		readings = append(readings, r)
	}
	compare(t, readings)
}

func TestRandomFilesBesideEtcd(t *testing.T) {
	seed, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	if err != nil && os.Getenv("QUORUMFS_SOAK") == "" {
		t.Skip("skipped: building etcd is for QUORUMFS_SOAK, or SEED")
	}
	if err != nil {
		seed = rand.Uint64()
	}
	t.Logf("SEED=%d", seed)
	compare(t, askEtcd(t, randomFiles(seed, 1000)))
}
