//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestErrorsHideThePasswordsOfMistypedAddresses(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	if err := os.WriteFile(file, []byte(`cluster { listen: "u:s3cret@127.0.0.1:1" }`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{
		"-t -c " + file,
		"--cluster nats://u:s3cret@127.0.0.1:x",
		"--routes nats://u:s3cret@127.0.0.1:1,nats://u:s3cret@127.0.0.1:x",
		"import --from nats://u:s3cret@127.0.0.1:x",
		"import --from nats://u:s3cret/s3cret@127.0.0.1:1",
		"import --from nats://s3cret@127.0.0.1:x",
		"check --server nats://u:s3cret@127.0.0.1:x",
		"can-stop http://u:s3cret@127.0.0.1:x",
	} {
		if out, code := command(t, strings.Fields(args)...); code == 0 || strings.Contains(out, "s3cret") || !strings.Contains(out, "@127.0.0.1") {
			t.Errorf("weir %s: exit code %d, %s", args, code, out)
		}
	}
}
