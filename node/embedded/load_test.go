package embedded

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFlagsOverrideTheFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	text := "port: 4555\nserver_name: from_file\njetstream { store_dir: \"/file\" }\nmax_payload: 1000\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := load(&Options{Flags: []string{"-c", file, "-p", "-1", "-sd", "/flag", "-m", "8222"}}, nil)
	if err != nil || len(s.warnings) > 0 {
		t.Fatal(err, s.warnings)
	}
	if s.Port != -1 || s.ServerName != "from_file" || s.JetStream.StoreDir != "/flag" || s.Monitoring.Port != 8222 || s.MaxPayloadBytes != 1000 {
		t.Errorf("got %+v", s.Config)
	}
	if !strings.HasPrefix(s.digest, "sha256:") {
		t.Errorf("digest is %q", s.digest)
	}
	if want := must(filepath.Abs("/flag/jetstream")); s.dataDir != want {
		t.Errorf("data goes to %s", s.dataDir)
	}
}

func TestCheckCountsWarningsAsErrors(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]string{
		"port: 4222\n":      "",
		"max_payload: 64M":  "",
		"ping_interval: 2m": "",
		"ping_interval: 20": "should be converted to a duration",
		"prot: 4222\n":      `a.conf:1:0: unknown field "prot"`,
		"# nothing\n":       "a.conf: config has no values or is empty",
	} {
		file := filepath.Join(dir, "a.conf")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := checkOnly(&Options{ConfigFile: file})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func checkOnly(o *Options) error {
	_, _, err := Check(*o)
	return err
}
