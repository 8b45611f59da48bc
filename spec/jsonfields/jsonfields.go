// Package jsonfields lists the members of the JSON objects that a type is encoded as, so that two implementations of one protocol
// can be compared without an example of each message.
package jsonfields

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

var (
	jsonMarshaler = reflect.TypeFor[json.Marshaler]()
	textMarshaler = reflect.TypeFor[encoding.TextMarshaler]()
)

// Of returns the paths of all members of v's type, in order. Members of an object in a list or in a map of objects are those of its
// elements: "streams.config.name". What encodes itself, as times do, has no members.
func Of(v any) []string {
	var paths []string
	walk(reflect.TypeOf(v), "", nil, &paths)
	slices.Sort(paths)
	return slices.Compact(paths)
}

// walk adds the members of a type below a path. Types that are being walked are not entered again.
func walk(t reflect.Type, path string, within []reflect.Type, paths *[]string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Array || t.Kind() == reflect.Map {
		if encodesItself(t) {
			return
		}
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || encodesItself(t) || slices.Contains(within, t) {
		return
	}
	within = append(slices.Clone(within), t)
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case name == "-":
		case field.Anonymous && name == "":
			walk(field.Type, path, within, paths)
		case field.IsExported():
			if name == "" {
				name = field.Name
			}
			*paths = append(*paths, path+name)
			walk(field.Type, path+name+".", within, paths)
		}
	}
}

func encodesItself(t reflect.Type) bool {
	return t.Implements(jsonMarshaler) || t.Implements(textMarshaler) || reflect.PointerTo(t).Implements(jsonMarshaler)
}

// Missing returns which members the type of want has and that of got has not, without those that known explains: a path stands for
// itself and for all below it. An object that is missing is named without its members. It also returns the explanations that explain
// nothing.
func Missing(want, got any, known map[string]string) (missing, stale []string) {
	return MissingPaths(Of(want), got, known)
}

// MissingPaths is like Missing, for a type that another program has listed with Of.
func MissingPaths(want []string, got any, known map[string]string) (missing, stale []string) {
	has := Of(got)
	used := map[string]bool{}
	for _, path := range want {
		if slices.Contains(has, path) {
			continue
		}
		reason := ""
		for prefix := path; prefix != "" && reason == ""; prefix = parent(prefix) {
			if _, explained := known[prefix]; explained {
				reason = prefix
			}
		}
		if used[reason] = true; reason == "" && !slices.ContainsFunc(missing, func(above string) bool { return strings.HasPrefix(path, above+".") }) {
			missing = append(missing, path)
		}
	}
	for path := range known { // order-free: sorted below
		if !used[path] {
			stale = append(stale, path)
		}
	}
	slices.Sort(stale)
	return missing, stale
}

func parent(path string) string {
	return path[:max(strings.LastIndexByte(path, '.'), 0)]
}
