// Package compat compares what Weir offers to other programs with what earlier releases offered.
//
// Two lists in testdata hold the [Facts] that releases have offered: api.txt for the Go packages, which the tests of this package check,
// and commands.txt for the command line, which those of cmd/weir check. Each release adds its facts to the lists with [Record]. A change
// that breaks a fact on purpose deletes the fact's line, and gives the upgrade step in the changelog.
package compat

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Remedy tells the author of a change what to do about the results of [Breaks].
const Remedy = "programs of users rely on these; if users gain by the break, give the upgrade step under \"Action required\" in CHANGELOG.md " +
	"and delete these lines from the list in spec/compat/testdata, and otherwise undo the change"

// Facts maps each thing that a program can name, such as a function or a flag, to what the program may assume about it.
// In a description, the types of this module stand in ‹brackets›, by the name under which they are defined.
type Facts map[string]string

// Parse reads what [Facts.String] wrote.
func Parse(text string) Facts {
	facts := Facts{}
	for line := range strings.Lines(text) {
		name, description, _ := strings.Cut(strings.TrimRight(line, "\r\n"), "\t")
		facts[name] = description
	}
	return facts
}

// String returns one line for each fact, sorted by name.
func (f Facts) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(f)) {
		fmt.Fprintf(&b, "%s\t%s\n", name, f[name])
	}
	return b.String()
}

var definedType = regexp.MustCompile(`‹[^›]*›`)

// Breaks describes each recorded fact that no longer holds.
//
// A type may be defined under another name now, provided that the same type replaces it everywhere. For a type that programs can
// name, the fact about that name says which one this must be, so the name has to remain as an alias.
func Breaks(recorded, current Facts) []string {
	var declarations, uses []string
	for _, name := range slices.Sorted(maps.Keys(recorded)) {
		if strings.HasPrefix(recorded[name], "type ") {
			declarations = append(declarations, name)
		} else {
			uses = append(uses, name)
		}
	}
	var breaks []string
	successors := map[string]string{}
	for _, name := range slices.Concat(declarations, uses) {
		now, exists := current[name]
		if !exists {
			breaks = append(breaks, name+" is gone")
		} else if !matches(recorded[name], now, successors) {
			breaks = append(breaks, fmt.Sprintf("%s was %s and is now %s", name, recorded[name], now))
		}
	}
	return breaks
}

// Record returns the list that follows recorded when a release offers the given facts. current describes the recorded names in that
// release. Record fails if the release breaks a recorded fact, so recording cannot make a break pass.
//
// The recorded facts take their descriptions from current. A type that has moved then has one name in the whole list, and [Breaks] still
// notices if an old fact and a new one cease to mention the same type.
func Record(recorded, current, offered Facts) (Facts, error) {
	if breaks := Breaks(recorded, current); len(breaks) > 0 {
		return nil, fmt.Errorf("the release is not recorded, because %s", strings.Join(breaks, "; "))
	}

	list := Facts{}
	for name := range maps.Keys(recorded) { // order-free: it fills a map
		list[name] = current[name]
	}
	maps.Copy(list, offered)
	return list, nil
}

// matches reports whether two descriptions are equal once each type is replaced by its successor. It notes the successors of types
// that it meets for the first time.
func matches(was, now string, successors map[string]string) bool {
	if definedType.ReplaceAllString(was, "‹›") != definedType.ReplaceAllString(now, "‹›") {
		return false
	}
	newTypes := definedType.FindAllString(now, -1)
	for i, old := range definedType.FindAllString(was, -1) {
		if successors[old] == "" {
			successors[old] = newTypes[i]
		}
		if successors[old] != newTypes[i] {
			return false
		}
	}
	return true
}
