package connect

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestToolKeepsAContextThatLeadsToTheSameStreams(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	dir := filepath.Join(home, "nats", "context")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"plain":  `{"url": "nats://a", "user": "app", "password": "p"}`,
		"domain": `{"url": "nats://a", "user": "app", "password": "p", "jetstream_domain": "hub"}`,
		"inurl":  `{"url": "nats://app:p@a"}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name+".json"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for _, c := range []struct {
		variable, url, server, context string
		ignores, lacksLogin            bool
	}{
		{server: "a"},
		{variable: "plain", server: "a"},
		{variable: "plain", server: "b", ignores: true},
		{variable: "domain"},
		{variable: "domain", url: "a"},
		{variable: "domain", url: "b", ignores: true},
		{variable: "domain", server: "a", ignores: true, lacksLogin: true},
		{variable: "domain", server: "a", context: "domain"},
		{variable: "inurl", server: "a", lacksLogin: true},
	} {
		t.Setenv("NATS_CONTEXT", c.variable)
		t.Setenv("NATS_URL", c.url)
		flags, lacksLogin := Settings{Server: c.server, Context: c.context}.ToolFlags()
		if slices.Contains(flags, "--no-context") != c.ignores || lacksLogin != c.lacksLogin {
			t.Errorf("%+v: got %q and %t", c, flags, lacksLogin)
		}
	}
}
