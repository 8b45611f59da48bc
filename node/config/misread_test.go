package config_test

import (
	"errors"
	"strings"
	"testing"

	"weir/node/config"
	"weir/node/config/syntax"
)

// applyWithHost reads a text that may include b.conf, and may use the variable CUT.
func applyWithHost(t *testing.T, text string) (config.Config, error) {
	t.Helper()
	tree, err := syntax.Parse("a.conf", text, syntax.Host{
		LookupEnv: func(name string) (string, bool) { return "hunter2}x", name == "CUT" },
		Include: func(_, name string) (string, string, error) {
			return name, "port: 1\njetstream { store_dir: /d, key: hunter2 }", nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	c := config.Default()
	_, err = c.Apply(tree)
	var problems config.Problems
	errors.As(err, &problems)
	problems.Locate(func(path string) string { return "/cwd/" + path })
	return c, err
}

func TestMisreadFilesAreRefused(t *testing.T) {
	const login = "authorization { user: a, password: hunter2 }\n"
	rights := func(text string) string {
		return "accounts { A { users: [{ user: a, permissions { " + text + " } }] } }"
	}
	for text, want := range map[string]string{
		`store_dir: "C:\nats\temp"`:                                      `"store_dir" must be a path, but has the control character '\n'`,
		`log_file: "C:\temp\nats.log"`:                                   `"log_file" must be a path, but has the control character '\t'`,
		login + "authorization { timeout: 5 }":                           `a.conf:2:1: "authorization" is already set at a.conf:1, and setting it again would drop`,
		login + "authorization { user: a, password: b }":                 `replace a login, a key or a restriction in "password"`,
		login + "Authorization { password: b }":                          "replace a login",
		"authorization { user: a, pass: hunter2, password: b }":          "replace a login",
		"include b.conf\njetstream { max_file: 1GB }":                    `already set at b.conf:2, and setting it again would drop "key"`,
		"jetstream { max_file: 1GB }\ninclude b.conf":                    `b.conf:2:1: "jetstream" is already set at a.conf:1`,
		"include b.conf\njetstream: enabled":                             `drop "key"`,
		"mqtt { listen: '127.0.0.1:1' }\nmqtt { port: 2 }":               `drop "listen"`,
		"accounts { A { users: [{user: a}] }, A {} }":                    `drop "users"`,
		"authorization { users: [{user: a}], users: [{user: b}] }":       "drop an item",
		rights("publish: a, pub: '>'"):                                   "restriction",
		rights("publish: [a], publish: [a, b]"):                          "restriction",
		rights("publish { deny: a, deny: b }"):                           "drop an item",
		"cluster { routes: ['nats://a:1'], Routes: ['nats://b:1'] }":     "drop an item",
		"tls { verify: true, verify: false }":                            "lift a restriction",
		"V: $CUT\njetstream { key: $V }":                                 `"key" would get only the first 7 characters of the environment variable CUT`,
		`jetstream { key: "$KEY" }`:                                      "single quotes",
		`V: "${PW}", authorization { users: [{user: a, password: $V}] }`: "single quotes",
		`store_dir: "~/weir"`:                                            "has its data in /cwd/~/weir;",
		`resolver { type: full, dir: "${HOME}/jwt" }`:                    "has its data in /cwd/${HOME}/jwt;",
		`jetstream { max_file: 1.5G }`:                                   "1.5GB",
		`max_payload: "1M"`:                                              "64MB",
		login + "authorization {}\nstore_dir: '$D'":                      "one block\na.conf:3:1: \"store_dir\"",
	} {
		if _, err := applyWithHost(t, text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestRefusalsGiveAdviceThatFits(t *testing.T) {
	const stored = "jetstream { store_dir: d, key: hunter2 }\n"
	for _, c := range []struct{ text, variable, want, not string }{
		{stored + "jetstream { max_file: 1GB }", "", `drop "key", "store_dir"; only the later block has been in effect`, "but keep"},
		{stored + "jetstream { max_file: 1GB }", "", "has its data in the default store directory", "hunter2"},
		{stored + "jetstream { max_file: 1GB }", "", "delete the earlier block to go on as before, or stop the server, move", "hunter2"},
		{stored + "jetstream { store: e }", "", "in the store_dir at a.conf:2, without encryption", "default"},
		{stored + "jetstream { key: hunter2 }", "", "default store directory", "without encryption"},
		{stored + "JetStream { key: other }", "", "but keep the store_dir and key", "in effect"},
		{"jetstream { key: $E }", "'abc';", "first 3 characters of the environment variable E, not counting its quotes", "abc"},
		{"jetstream { key: $E }", "k}7", "the first character of", "characters"},
		{"jetstream { key: $E }", "k}7", "prev_key beside a new key", "k}7"},
		{"jetstream { store_dir: $E }", "/my data", `has its data in "/my"`, "encrypted"},
		{"authorization { user: a, password: $E }", "it's", `apostrophe, as in E="\"...\""`, "encrypted"},
		{`authorization { user: a, password: "${PW:-hunter2}" }`, "", "without quotes, braces or a default", "hunter2"},
		{`authorization { user: a, password: "$PW" }`, "", "single quotes", "encrypted"},
		{`cluster { authorization { user: a, password: "$PW" } }`, "", "log in with the quoted text, keep exactly that", "encrypted"},
		{"cluster { authorization { user: a, password: $E } }", "k}7", "log in with the shortened value, keep exactly that", "k}7"},
	} {
		tree, err := syntax.Parse("a.conf", c.text, syntax.Host{LookupEnv: func(string) (string, bool) { return c.variable, true }})
		if err != nil {
			t.Fatal(err)
		}
		cfg := config.Default()
		if _, err := cfg.Apply(tree); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), c.not) {
			t.Errorf("%s with %q: got %v, want %q and not %q", c.text, c.variable, err, c.want, c.not)
		}
	}
}

func TestDirectoryOfAFlagIsChecked(t *testing.T) {
	for path, refused := range map[string]bool{"~/weir": true, "${DATA:-/d}/weir": true, "./~/weir": false, "/d": false, "": false} {
		if problems := config.CheckDirectory("-sd", path); (problems != nil) != refused {
			t.Errorf("%q: got %v", path, problems)
		}
	}
}

func TestHarmlessRepeatsAndDollarsAreAccepted(t *testing.T) {
	for _, text := range []string{
		"leafnodes { listen: '127.0.0.1:1' }\nleafnodes { host: localhost, port: 2 }",
		"include b.conf\nport: 2",
		"include b.conf\ninclude b.conf",
		"include b.conf\njetstream: disabled",
		"include b.conf\njetstream { store_dir: /e, key: hunter2, max_file: 1GB }",
		"jetstream: enabled\ninclude b.conf",
		"P { publish: a }\nP { subscribe: b }\nauthorization { users: [{user: a, permissions: $P}] }",
		"authorization { PASS: a, PASS: b, users: [{user: a, password: $PASS}] }",
		"authorization { user: a, password: b }\nAuthorization { timeout: 5 }",
		"leafnodes { remotes: [{url: 'nats://a:1'}] }\nleaf { remotes: [{url: 'nats://b:1'}] }",
		"server_tags: [a]\nserver_tags: [a, b]",
		`system_account: "$SYS", accounts { "$SYS" { users: [{user: a, password: "$ecret", permissions { publish: "$JS.API.>" }}] } }`,
		`jetstream { key: '$KEY', prev_key: "$KEY!", store_dir: "./~/weir" }`,
	} {
		if _, err := applyWithHost(t, text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestSizesInQuotes(t *testing.T) {
	for size, want := range map[string]int64{`"1GB"`: 1 << 30, `"1Gi"`: 1 << 30, `"1.5 GiB"`: 3 << 29, `"1G"`: 1 << 30, "1G": 1e9} {
		if c, err := applyWithHost(t, "jetstream { max_file: "+size+" }"); err != nil || c.JetStream.MaxFileBytes != want {
			t.Errorf("%s is %d, %v; want %d", size, c.JetStream.MaxFileBytes, err, want)
		}
	}
}

func TestDirectoryWithControlCharacterIsQuoted(t *testing.T) {
	problems := config.CheckDirectory("store_dir", "C:\nats")
	problems.Locate(func(path string) string { return "/srv/" + path })
	if want := `has its data in "/srv/C:\nats"; move the data first`; !strings.Contains(problems[0].Text, want) {
		t.Errorf("the problem is %q, want %q in it", problems[0].Text, want)
	}
}
