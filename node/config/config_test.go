package config_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"weir/node/config"
	"weir/node/config/syntax"
)

// TestFiles reads the configurations under testdata and prints what differs from the defaults, or what is wrong.
func TestFiles(t *testing.T) {
	datadriven.Walk(t, testdata, func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "config" {
				d.Fatalf(t, "unknown command %q", d.Cmd)
			}
			tree, err := syntax.Parse("a.conf", d.Input, syntax.Host{})
			if err != nil {
				return "grammar: " + err.Error() + "\n"
			}
			return describe(tree)
		})
	})
}

var testdata = func() string {
	dir, err := filepath.Abs("testdata")
	if err != nil {
		panic(err)
	}
	return dir
}()

func describe(tree map[string]any) string {
	var out strings.Builder
	c := config.Default()
	warnings, err := c.Apply(tree)
	c.Complete()
	err = config.Join(err, c.Check())
	for _, w := range warnings {
		fmt.Fprintf(&out, "warning: %v\n", w)
	}
	if err != nil {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			fmt.Fprintf(&out, "error: %s\n", line)
		}
		return out.String()
	}
	standard := config.Default()
	standard.Complete()
	before := flatten(standard)
	for _, line := range flatten(c) {
		if !slices.Contains(before, line) {
			fmt.Fprintln(&out, line)
		}
	}
	return out.String()
}

// flatten returns a line of the form path=value for each leaf of a configuration.
func flatten(c config.Config) []string {
	text, err := json.Marshal(c)
	if err != nil {
		panic(err)
	}
	var tree any
	decoder := json.NewDecoder(strings.NewReader(string(text)))
	decoder.UseNumber()
	if err := decoder.Decode(&tree); err != nil {
		panic(err)
	}
	var lines []string
	var walk func(path string, node any)
	walk = func(path string, node any) {
		switch node := node.(type) {
		case map[string]any:
			for key, child := range node {
				walk(path+"."+key, child)
			}
		case []any:
			if len(node) == 0 {
				lines = append(lines, path[1:]+"=[]")
			}
			for i, child := range node {
				walk(fmt.Sprintf("%s[%d]", path, i), child)
			}
		case nil:
		default:
			lines = append(lines, fmt.Sprintf("%s=%v", path[1:], node))
		}
	}
	walk("", tree)
	slices.Sort(lines)
	return lines
}

// TestDefaultsAgree checks that the defaults pass validation.
func TestDefaultsAgree(t *testing.T) {
	c := config.Default()
	if err := c.Check(); err != nil {
		t.Fatal(err)
	}
}

// FuzzApply feeds arbitrary trees: whatever the grammar accepts is taken or refused, never a panic.
func FuzzApply(f *testing.F) {
	f.Add("port: 4222\njetstream { max_mem: 1G }")
	f.Add("authorization { users: [ {user: a, permissions: {publish: {allow: a.>}}} ] }")
	f.Add("accounts { A { users [ {user: x} ], jetstream { max_mem: \"1G\" } } }")
	f.Add("listen: \"[::1]:4\"\nping_interval: 3\nlimits: []")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(strings.ToLower(text), "include") {
			return // would read files
		}
		tree, err := syntax.Parse("", text, syntax.Host{})
		if err != nil {
			return
		}
		c := config.Default()
		_, _ = c.Apply(tree)
		c.Complete()
		_ = c.Check()
	})
}
