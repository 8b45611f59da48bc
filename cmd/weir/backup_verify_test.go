//go:build unix

package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weir/spec/gate"
)

// TestBackupVerifyFailsOnDamage flips a bit in each file of a backup in turn, and then removes the file.
func TestBackupVerifyFailsOnDamage(t *testing.T) {
	gate.Only(t, "starts several processes")

	s := startServer(t, t.TempDir())
	nc := s.connect()
	must(nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), patience))(t)
	must(nc.Request("S", []byte("precious"), patience))(t)
	backup := filepath.Join(t.TempDir(), "backup")
	if out, code := command(t, "backup", "--server", s.url, "--to", backup); code != 0 || !strings.Contains(out, "using account $G at ") {
		t.Fatalf("exit code %d:\n%s", code, out)
	}

	var outputs string
	expect := func(when string, wantCode int) {
		out, code := command(t, "backup", "verify", "--from", backup)
		if code != wantCode {
			t.Errorf("%s: exit code %d, want %d:\n%s", when, code, wantCode, out)
		}
		outputs += out
	}
	err := filepath.WalkDir(backup, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if entry.Name() == "weir-backup.json" {
			return nil // this file only marks the directory as a backup, and a restore works without it
		}
		intact := must(os.ReadFile(path))(t)
		damaged := slices.Clone(intact)
		damaged[len(damaged)/2] ^= 1

		err = os.WriteFile(path, damaged, 0o600)
		expect("with a flipped bit in "+path, 1)
		err = errors.Join(err, os.Remove(path))
		expect("without "+path, 1)
		return errors.Join(err, os.WriteFile(path, intact, 0o600))
	})
	if err != nil {
		t.Fatal(err)
	}

	expect("with all files intact again", 0)
	if !strings.Contains(outputs, "S: NOT RESTORABLE") {
		t.Errorf("the damaged stream was never named:\n%s", outputs)
	}
}
