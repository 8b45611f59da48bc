package grammar

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/conf"
	"pgregory.net/rapid"

	"weir/node/config/syntax"
	_ "weir/spec/testseed"
)

// plain strips the positions from a tree of either parser. It notes which entries are variables, and whether a value was cut.
func plain(node any, marks bool, cut *bool) any {
	switch node := node.(type) {
	case *syntax.Value:
		*cut = *cut || node.Cut != nil
		for _, earlier := range node.Replaced {
			plain(earlier, marks, cut)
		}
		return marked(plain(node.Data, marks, cut), marks && node.Variable)
	case interface {
		Value() any
		IsUsedVariable() bool
	}:
		return marked(plain(node.Value(), marks, cut), marks && node.IsUsedVariable())
	case []any:
		out := []any{}
		for _, item := range node {
			out = append(out, plain(item, marks, cut))
		}
		return out
	case map[string]any:
		out := map[string]any{}
		for key, entry := range node {
			out[key] = plain(entry, marks, cut)
		}
		return out
	}
	return node
}

func marked(data any, variable bool) any {
	if variable {
		return [2]any{"variable", data}
	}
	return data
}

var realHost = syntax.Host{
	LookupEnv: os.LookupEnv,
	Include: func(from, name string) (string, string, error) {
		path := filepath.Join(filepath.Dir(from), name)
		text, err := os.ReadFile(path)
		return path, string(text), err
	},
}

// misreadings are the texts that the library accepts although it drops or garbles a part of them. Each has words of the error that Parse may
// give instead, and the form that the text must have for that.
var misreadings = []struct {
	err  string
	form *regexp.Regexp
}{
	{"it has a zero byte", regexp.MustCompile(`\x00`)},
	{"number is out of range", regexp.MustCompile(`(?i)\d[kmgtpe]`)},          // the product overflows
	{"has an unknown unit", regexp.MustCompile(`(?i)\d[kmgtpe][bi]{2}`)},      // the value is dropped
	{"quote is never closed", regexp.MustCompile(`["']$`)},                    // every open block is dropped
	{"this key has no value", regexp.MustCompile(`[\s\v\x85\pZ:="']}`)},       // the enclosing block gets this key
	{"this key has no value", regexp.MustCompile(`["']}["'][\s\v\x85\pZ]*$`)}, // the key is taken for a final brace
	{"unusual space", regexp.MustCompile(`[:=][ \t]*[\v\f\x85\pZ]`)},          // the space is kept
	{"a key is missing", regexp.MustCompile(`/`)},                             // the slash is dropped
	{"goes on after a value", regexp.MustCompile(`/`)},                        // a single slash separates values
}

// splitDifferently matches two forms in which the library ends a number wrongly: it reads "1]" in a list as text, and 10.0.0.0/8 as two values.
var splitDifferently = regexp.MustCompile(`(?s)\[(.*[\s\v\x85\pZ,])?\d+\]|(\.[\d.:-]*\d[.:-]*|-\d+|\dZ)/([^/]|$)`)

// unicodeEscape matches an escape of JSON such as \u003e.
var unicodeEscape = regexp.MustCompile(`\\u[[:xdigit:]]{4}`)

// says reports whether err has the given words. The errors of the parser are private, and quote no value.
func says(err error, words string) bool { return err != nil && strings.Contains(err.Error(), words) }

// FuzzParse demands the library's values for every text that the library accepts, apart from the forms above.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		"a: 1\nb = 'x'; c \"y\\t\\x41\" # z\n", `{"a": {"b": [1.5, -2, true ]}, "c": 1kb}`, "V: [x, {y: 2M}]\na { b: $V, c: $E }",
		"a: 2020-01-02T03:04:05Z // b\nc: 127.0.0.1:4222\nd: (\n x\n)\ne: $2a$11$x\n}", "a: 1.5GB, b: 1 Gi, c: 12ab",
		"a: ߂'", "{ {a: 1}, b: 2 }", "a {b\v}",
	} {
		f.Add(text, "word")
		f.Add(text, `[ "a", {b: 1} ] `)
	}
	f.Fuzz(func(t *testing.T, text, variable string) {
		if strings.Contains(variable, "\x00") || strings.Contains(strings.ToLower(text+variable), "include") { // it would open any file
			t.Skip()
		}
		t.Setenv("E", variable)
		tree, err := syntax.Parse("", text, realHost)
		if says(err, "may be nested at most") || says(err, "this configuration is too large") {
			return
		}
		theirs, accepted := parseWithLibrary(text)
		cut := false
		got := plain(tree, false, &cut)
		if !accepted || cut || err == nil && reflect.DeepEqual(got, plain(theirs, false, &cut)) {
			return
		}
		for _, source := range []string{text, variable} {
			for _, m := range misreadings {
				if says(err, m.err) && m.form.MatchString(source) {
					return
				}
			}
			if splitDifferently.MatchString(source) || unicodeEscape.MatchString(source) { // the library leaves that escape in a key
				return
			}
		}
		t.Fatalf("%q with E=%q gives %#v, %v; the library gives %#v", text, variable, got, err, plain(theirs, false, &cut))
	})
}

func parseWithLibrary(text string) (tree map[string]any, accepted bool) {
	defer func() { _ = recover() }() // a panic of the library is no acceptance
	tree, err := conf.ParseWithChecks(text)
	return tree, err == nil
}

// TestOrdinaryFilesAreReadAsByTheLibrary tolerates no difference in values, variables or digests.
func TestOrdinaryFilesAreReadAsByTheLibrary(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("E", " 'two words'\n")
	rapid.Check(t, func(t *rapid.T) {
		pick := func(choices ...string) string { return rapid.SampledFrom(choices).Draw(t, "choice") }
		var value func(depth int) string
		entries := func(depth int, mayInclude bool) (text string) {
			for range rapid.IntRange(0, 4).Draw(t, "entries") {
				if mayInclude && pick("include", "", "") != "" {
					text += pick("include b.conf", `INCLUDE "b.conf"`, "include './b.conf'") + "\n"
				}
				text += pick("a", "b", "V", `"a b"`, "'$c'", "é.>") + pick(":", " = ", " ", "\t: ") + value(depth) +
					pick("\n", "\r\n", ", ", ";", " # c\n", " // c\n\n")
			}
			return text
		}
		value = func(depth int) string {
			switch kind := pick("plain", "number", "block", "list"); {
			case kind == "number":
				return fmt.Sprint(rapid.IntRange(-5000, 5000).Draw(t, "number")) + pick("", "k", "KB", "Mi", "gib", "T", ".25", "ms")
			case kind == "block" && depth < 3:
				return "{ " + entries(depth+1, false) + "}"
			case kind == "list" && depth < 3:
				return "[" + value(depth+1) + pick(",", "\n", ", # c\n") + value(depth+1) + pick(" ]", ",]", "\n]")
			}
			return pick("word", "On", "no", "$V", "$E", `"$V"`, `'a\b'`, `"<\t\x41\xff\">"`, `a\\b`, "$2a$11$x", "10.0.0.1:4222", "nats://h:1",
				"2020-01-02T03:04:05Z", `""`, "a#b")
		}
		file, text := filepath.Join(dir, "a.conf"), fmt.Sprintf(pick("V: 1\n%s", "{\nV: x\n%s}\n"), entries(0, true))
		if err := errors.Join(os.WriteFile(file, []byte(text), 0o600),
			os.WriteFile(filepath.Join(dir, "b.conf"), []byte("V: [y]\n"+entries(1, false)), 0o600)); err != nil {
			t.Fatal(err)
		}

		theirs, digest, err := conf.ParseFileWithChecksDigest(file)
		if err != nil {
			t.Fatalf("the library refuses %q: %v", text, err)
		}
		tree, err := syntax.Parse(file, text, realHost)
		cut := false
		if got, want := plain(tree, true, &cut), plain(theirs, true, &cut); err != nil || cut || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q gives %v, %v; want %v", text, got, err, want)
		}
		if got := syntax.Digest(tree); got != digest {
			t.Fatalf("%q has the digest %s, want %s", text, got, digest)
		}
	})
}
