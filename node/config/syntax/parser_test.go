package syntax

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func withVariable(value string) Host {
	return Host{LookupEnv: func(name string) (string, bool) { return value, name == "E" }}
}

// plain returns the data of a value without its positions.
func plain(node any) any {
	switch node := node.(type) {
	case *Value:
		return plain(node.Data)
	case []any:
		items := make([]any, len(node))
		for i, item := range node {
			items[i] = plain(item)
		}
		return items
	case map[string]any:
		entries := map[string]any{}
		for key, entry := range node {
			entries[key] = plain(entry)
		}
		return entries
	}
	return node
}

func TestValuesAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]any{
		"1.5GB": int64(3 << 29), "1 GB": int64(1 << 30), "0.5 Ki": int64(512), "1G": int64(1e9), "1.5G": "1.5G", "1 G": "1 G",
		"1.5s": "1.5s", "./data": "./data", "-x": "-x", "[1, 2]": []any{int64(1), int64(2)}, "[10.0.0.0/8]": []any{"10.0.0.0/8"},
		`"a.\u003e"`: "a.>", `"\ud83d\ude00\/"`: "😀/", `"\\u003e"`: `\u003e`, `'\u003e'`: `\u003e`,
		`{"a.\u003e": 1, 'b\u003e': 2}`: map[string]any{"a.>": int64(1), `b\u003e`: int64(2)},
	} {
		tree, err := Parse("", "a: "+text, Host{})
		if got := plain(tree["a"]); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s gives %#v, %v; want %#v", text, got, err, want)
		}
	}
}

func TestCutVariablesAreMarked(t *testing.T) {
	const whole = -1
	for value, want := range map[string]int{
		"k}7v": 1, "Zp,L=7": 2, "Wq;#L": 2, "ab;": 2, "ab'": 2, "ab'c": 2, "two words": 3, "ab #c": 2, "ab\ncd: 1": 2, "'a'b": 1,
		"'abc';": 3, `"a\tc";`: 3, `"it's"`: whole,
		"ab\r\n": whole, " ab ": whole, "'k}7, v'": whole, `"a'"`: whole, "a#b": whole, "1'": whole, "": whole, "[a, b]": whole,
	} {
		tree, err := Parse("", "V: $E\na: $V", withVariable(value))
		if err != nil {
			t.Fatalf("%q: %v", value, err)
		}
		got := whole
		if cut := tree["a"].(*Value).Cut; cut != nil {
			got = cut.Characters
		}
		if got != want {
			t.Errorf("%q is cut at %d, want %d", value, got, want)
		}
	}
}

func TestErrorsGiveThePositionAndNoValue(t *testing.T) {
	for _, c := range []struct{ text, variable, want string }{
		{"a: 1\nb: $hunter2", "", "f:2:1: this variable (not shown)"},
		{"a: $A\nb: $B", "", "environment\nf:2:1: the variable B is set neither"},
		{"a: $E", "$hunter2", "f:1:0: the environment variable E"},
		{"a: $HOME/hunter2", "", "cannot be a part of a path"},
		{"a: ${HOME}/hunter2", "", "cannot be a part of a path"},
		{`include "/etc/b.conf"`, "", "relative to the including file"},
		{"a: $E", "$E", "to itself"},
		{"a: $E", `hunter2\q`, "backslash"},
		{"a: $E", "{include hunter2}", "the environment variable E"},
		{"a { b: x,hunter2 }", "", "f:1:9: this key has no value"},
		{"a: 'hunter2", "", "never closed"},
		{"a {\nb: hunter2", "", "f:1:2: this block or list is never closed"},
		{"a: x hunter2", "", "f:1:5: the line goes on"},
		{"a:\u00a0hunter2", "", "f:1:2: a non-breaking"},
		{`a: "C:\users\hunter2"`, "", "backslash"},
		{"a: 9000PB", "", "out of range"},
		{"a\x00:\x00", "", "UTF-16"},
	} {
		_, err := Parse("f", c.text, withVariable(c.variable))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q with %q: got %v, want %q", c.text, c.variable, err, c.want)
		}
	}
}

func TestBounds(t *testing.T) {
	nested := func(n int) string { return "a: " + strings.Repeat("[", n) + strings.Repeat("]", n) }
	// Each file includes another, or two others until its name has 30 letters.
	host := Host{Include: func(from, name string) (string, string, error) {
		switch {
		case name == "deep":
			return from + "d", "include deep", nil
		case name == "large":
			return name, "'" + strings.Repeat("x", int(ParsedBytesMax/2)) + "': 1", nil
		case len(from) < 30:
			return from + "w", "include wide\ninclude wide", nil
		}
		return from + "w", "", nil
	}}
	// Each variable refers twice to the next, until its name has more than 40 letters.
	host.LookupEnv = func(name string) (string, bool) {
		if len(name) > 40 {
			return "end", true
		}
		return fmt.Sprintf("[$%sx, $%[1]sx]", name), true
	}
	for i, c := range []struct {
		text string
		want error
	}{
		{nested(NestingMax), nil},
		{nested(NestingMax + 1), errNesting},
		{nested(1_000_000), errNesting},
		{"a: 1\n" + strings.Repeat("a: [$a]\n", NestingMax), nil},
		{"a: 1\n" + strings.Repeat("a: [$a]\n", NestingMax+1), errNesting},
		{"a: 1\n" + strings.Repeat("a: [$a, $a]\n", 60), errExpanded},
		{fmt.Sprintf("a: %q\n", strings.Repeat("x", 1<<20)) + strings.Repeat("b: $a\n", int(ExpandedBytesMax>>20)-2), nil},
		{fmt.Sprintf("a: %q\n", strings.Repeat("x", 1<<20)) + strings.Repeat("b: $a\n", int(ExpandedBytesMax>>20)), errExpanded},
		{"include deep", errNesting},
		{"include wide", errExpanded},
		{"a: $E", errExpanded},
		{strings.Repeat("a: $E"+strings.Repeat("x", 40)+"\n", 100_000), nil},
		{"include large\ninclude large", errExpanded},
	} {
		if _, err := Parse("", c.text, host); !errors.Is(err, c.want) {
			t.Errorf("case %d: got %v, want %v", i, err, c.want)
		}
	}
}
