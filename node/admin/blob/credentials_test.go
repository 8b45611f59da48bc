//go:build unix

package blob

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAProfileWithoutCredentialsSaysWhy(t *testing.T) {
	t.Setenv("AWS_PROFILE", "")
	file := filepath.Join(t.TempDir(), "credentials")
	for line, want := range map[string]string{
		"credential_process = false hunter2":           "has failed with exit status 1",
		"credential_process = no-such-program hunter2": "cannot be started",
		"credential_process = ./missing hunter2":       "cannot be started",
		"credential_process = echo hunter2":            "has not printed credentials",
		"credential_process = false":                   "needs at least one argument",
		"aws_secret_access_key = hunter2":              "set both",
		"hunter2":                                      "the file cannot be read",
	} {
		if err := os.WriteFile(file, []byte("[default]\n"+line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := credentialsFrom("file:" + file)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q without the secret", line, err, want)
		}
	}
}
