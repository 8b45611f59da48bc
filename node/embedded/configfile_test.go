package embedded

import (
	"os"
	"strings"
	"testing"

	"weir/node/embedded/configfile"
)

func TestIncludesMayNotFormACycle(t *testing.T) {
	t.Chdir(t.TempDir())
	p := startServer(t, "debug: false")
	writeFile(t, "back.conf", "include server.conf")
	writeFile(t, "plain.conf", "timeout: 3")
	for text, cycle := range map[string]bool{
		"include server.conf":                                     true,
		"debug: false; INCLUDE './back.conf'":                     true,
		`authorization { include "back.conf" }`:                   true,
		"# include back.conf\ndebug: false":                       false,
		`server_tags: ["include back.conf "]`:                     false,
		"authorization { include plain.conf;include plain.conf }": false,
	} {
		writeFile(t, "server.conf", text)
		if err := p.reload(); (err != nil) != cycle || cycle && !strings.Contains(err.Error(), "includes itself") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestOversizedFilesAreNotRead(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "outer.conf", "include huge")
	writeFile(t, "huge", "")
	if err := os.Truncate("huge", configfile.BytesMax+1); err != nil {
		t.Fatal(err)
	}

	_, named := configfile.ReadText("huge")
	for _, err := range []error{(&settings{file: "huge"}).readFile(), (&settings{file: "outer.conf"}).readFile(), named} {
		if err == nil || !strings.Contains(err.Error(), "at most 256 MiB") {
			t.Errorf("got %v, want the limit", err)
		}
	}
}
