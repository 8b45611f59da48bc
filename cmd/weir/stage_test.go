//go:build unix

package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"weir/spec/gate"
)

// localLink finds the file that a Markdown link leads to, unless it is on the web.
var localLink = regexp.MustCompile(`\]\(([^):#,]+)[#)]`)

// staged returns a directory with the files of an installation.
func staged(t *testing.T) string {
	dir := t.TempDir()
	stage := exec.Command("deploy/package/stage", must(os.Executable())(t), t.TempDir(), dir)
	stage.Dir = "../.."
	stage.Env = append(os.Environ(), asCommand+"=1")
	if out, err := stage.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return dir
}

func TestInstallationHasTheLicensesOfItsLibraries(t *testing.T) {
	gate.Only(t, "searches the source of all modules")
	text := string(must(os.ReadFile(filepath.Join(staged(t), "share/doc/weir/THIRD-PARTY-LICENSES")))(t))

	wanted := []string{"The Go Authors", "Anish Athalye", ": NOTICE ="}
	build, _ := debug.ReadBuildInfo()
	for _, module := range build.Deps {
		wanted = append(wanted, module.Path+" "+module.Version+": ")
	}
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("the licences lack %q", want)
		}
	}
}

func TestInstalledManualHasNoDeadLinks(t *testing.T) {
	gate.Only(t, "searches the source of all modules")
	dir := staged(t)

	pictures := 0
	succeed(t, filepath.WalkDir(dir, func(page string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(page, ".md") {
			return err
		}

		text := string(must(os.ReadFile(page))(t))
		for _, link := range localLink.FindAllStringSubmatch(text, -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), link[1])); err != nil {
				t.Errorf("%s links to %s, which is not installed", strings.TrimPrefix(page, dir), link[1])
			}
			if strings.HasSuffix(link[1], ".png") {
				pictures++
			}
		}
		// A link to a file that is not installed becomes text. That is meant for code only.
		if strings.Contains(text, ".png` in the source)") {
			t.Errorf("a picture of %s is not installed", strings.TrimPrefix(page, dir))
		}
		return nil
	}))
	if pictures == 0 {
		t.Error("the installed manual shows no picture")
	}
}
