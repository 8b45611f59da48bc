package points

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAPastedKeyIsRead(t *testing.T) {
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "backup.key")
	if err := os.WriteFile(file, []byte("\uFEFF# for the backup\r\n \r\n  "+key.String()+" \t\r\n \r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if read, err := ReadKey(file); err != nil || read.String() != key.String() {
		t.Errorf("another key is read, or none: %v", err)
	}
}
