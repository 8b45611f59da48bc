//go:build unix

package typecheck_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"weir/cmd/internal/typecheck"
	"weir/sim/plants"
	"weir/spec/gate"
)

// The tests of `make unreached` and `make mutants` check their builds themselves, because only they can rewrite the files.

func checkout(t *testing.T) string {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func expectToCompile(t *testing.T, b typecheck.Build) {
	t.Helper()
	b.Root = checkout(t)
	if err := b.Check(); err != nil {
		t.Error(err)
	}
}

func TestOtherSystemsCompile(t *testing.T) {
	gate.Only(t, "checks the types of the whole checkout")
	for _, platform := range []string{"darwin/arm64", "windows/amd64"} {
		t.Run(platform, func(t *testing.T) {
			system, processor, _ := strings.Cut(platform, "/")
			expectToCompile(t, typecheck.Build{OS: system, Arch: processor, Packages: []string{"./..."}, Tests: true})
		})
	}
	// No file is for this processor alone, but it has other system calls.
	t.Run("linux/arm64", func(t *testing.T) {
		expectToCompile(t, typecheck.Build{OS: "linux", Arch: "arm64", Packages: []string{"./cmd/weir"}})
	})
	t.Run("spec/sidebyside", func(t *testing.T) {
		t.Setenv("GOWORK", filepath.Join(checkout(t), "spec/sidebyside/go.work"))
		expectToCompile(t, typecheck.Build{OS: "windows", Arch: "amd64", Packages: []string{"./spec/sidebyside/..."}, Tests: true})
	})
}

func TestBuildsWithBugsCompile(t *testing.T) {
	gate.Only(t, "checks the types of the whole checkout")
	overlay, err := plants.Overlay(func(name string) (string, error) {
		text, err := os.ReadFile(filepath.Join(checkout(t), name))
		return string(text), err
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Run("with tests", func(t *testing.T) {
		expectToCompile(t, typecheck.Build{Overlay: overlay, Packages: []string{"./..."}, Tests: true})
	})
	t.Run("for browsers", func(t *testing.T) {
		expectToCompile(t, typecheck.Build{Overlay: overlay, Packages: []string{"./cmd/internal/simulate/worker"}, OS: "js", Arch: "wasm"})
	})
}

func TestPortableBuildCompiles(t *testing.T) {
	gate.Only(t, "checks the types of the whole checkout")
	root, dir := checkout(t), t.TempDir()
	script := exec.Command(filepath.Join(root, ".ci/portable"), "--prepare", dir)
	script.Stderr = t.Output()
	tested, err := script.Output()
	if err != nil {
		t.Fatal(err)
	}
	list, err := os.ReadFile(filepath.Join(dir, "overlay.json"))
	if err != nil {
		t.Fatal(err)
	}
	var described struct{ Replace map[string]string }
	if err := json.Unmarshal(list, &described); err != nil || len(described.Replace) == 0 {
		t.Fatalf("the overlay is %q, with error %v", list, err)
	}

	overlay := map[string]string{}
	for original, replacement := range described.Replace {
		text := []byte("//go:build ignore\n\npackage hidden\n")
		if replacement != "" {
			if text, err = os.ReadFile(replacement); err != nil {
				t.Fatal(err)
			}
		}
		overlay[strings.TrimPrefix(original, root)] = string(text)
	}
	expectToCompile(t, typecheck.Build{OS: "linux", Overlay: overlay, Packages: strings.Split(strings.TrimSpace(string(tested)), "\n"), Tests: true})
}
