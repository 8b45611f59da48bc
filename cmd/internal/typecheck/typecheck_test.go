//go:build unix

package typecheck_test

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"weir/cmd/internal/typecheck"
)

// example is a module that compiles on every Unix system. Package user imports package base.
var example = map[string]string{
	"go.mod":       "module example\n\ngo 1.27\n",
	"base/base.go": "package base\nfunc Everywhere() {}",
	"base/unix.go": "//go:build unix\n\npackage base\nfunc OnUnix() {}",
	"user/user.go": "package user\nimport \"example/base\"\nfunc f() { base.Everywhere() }",
}

func TestErrorsOfASpecialBuildAreFound(t *testing.T) {
	for name, c := range map[string]struct {
		file, text string
		build      typecheck.Build
		want       string
	}{
		"nothing is wrong": {build: typecheck.Build{OS: "windows", Tests: true}},
		"a file of the other system": {
			file: "user/user_plan9.go", text: "package user\nfunc g() { gone() }",
			build: typecheck.Build{OS: "plan9", Arch: "amd64"}, want: "undefined: gone",
		},
		"a name that an import lacks there": {
			file: "user/more.go", text: "package user\nimport \"example/base\"\nfunc g() { base.OnUnix() }",
			build: typecheck.Build{OS: "windows"}, want: "undefined: base.OnUnix",
		},
		"a test": {
			file: "base/base_test.go", text: "package base\nfunc g() { OnUnix() }",
			build: typecheck.Build{OS: "windows", Tests: true}, want: "undefined: OnUnix",
		},
		"an external test": {
			file: "base/base_test.go", text: "package base_test\nimport \"example/base\"\nfunc g() { base.OnUnix() }",
			build: typecheck.Build{OS: "windows", Tests: true}, want: "undefined: base.OnUnix",
		},
		"a system call": {
			file: "alone/alone.go", text: "package alone\nimport \"syscall\"\nfunc g() { syscall.Kill(0, 0) }",
			build: typecheck.Build{OS: "windows"}, want: "undefined: syscall.Kill",
		},
		"a rewritten body": {
			build: typecheck.Build{Overlay: map[string]string{"user/user.go": "package user\nfunc f() { unused := 1 }"}}, want: "not used: unused",
		},
		"a caller of a rewritten function": {
			build: typecheck.Build{Overlay: map[string]string{"base/base.go": "package base\nfunc Everywhere(int) {}"}}, want: "not enough arguments",
		},
		"a cycle of imports": {
			build: typecheck.Build{Overlay: map[string]string{"base/new.go": "package base\nimport _ \"example/user\""}}, want: "import cycle",
		},
	} {
		t.Run(name, func(t *testing.T) {
			files := fstest.MapFS{}
			for name, text := range example {
				files[name] = &fstest.MapFile{Data: []byte(text)}
			}
			if c.file != "" {
				files[c.file] = &fstest.MapFile{Data: []byte(c.text)}
			}
			c.build.Root, c.build.Packages = t.TempDir(), []string{"./..."}
			if err := os.CopyFS(c.build.Root, files); err != nil {
				t.Fatal(err)
			}

			err := c.build.Check()
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got the error %v, want %q", err, c.want)
			}
		})
	}
}
