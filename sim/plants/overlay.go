package plants

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// switchFile is the package that exists in planted builds alone and says which plants are active.
const switchFile = "spec/planted/planted.go"

// Variable is the environment variable that lists the plants that are active when a planted build starts.
const Variable = "WEIR_PLANTS"

const switchText = `// Package planted says which planted faults are active.
package planted

import (
	"os"
	"slices"
	"strings"
)

// Active names the active faults. It changes only between simulations.
var Active = strings.Fields(os.Getenv("` + Variable + `"))

// Asked is told of each call of Is, unless it is nil. It changes only between simulations.
var Asked func(name string)

// Is reports whether the fault with the name is active.
func Is(name string) bool {
	if Asked != nil {
		Asked(name)
	}
	return slices.Contains(Active, name)
}
`

// builtFile tells a planted build from an ordinary one, and switches plants on.
const builtFile = "sim/plants/built.go"

const builtText = `package plants

import "weir/spec/planted"

// Built reports whether this binary carries the plants.
const Built = true

// Activate makes the plant, and no other, active in this process.
func Activate(p *Plant) {
	planted.Active = nil
	if p != nil {
		planted.Active = append([]string{p.Name}, p.With...)
	}
}

// Watch has a function called whenever the place of a plant is reached.
func Watch(reached func(name string)) { planted.Asked = reached }
`

// Overlay returns the source files that a build with all plants has instead of, or besides, those of the module: the text of
// each by its path from the module's root. read returns the present text of a file. It fails when a plant does not fit the
// source any more, or when two plants change the same lines.
func Overlay(read func(name string) (string, error)) (map[string]string, error) {
	return overlay(All(), read)
}

func overlay(all []Plant, read func(name string) (string, error)) (map[string]string, error) {
	out := map[string]string{switchFile: switchText, builtFile: builtText}
	changes := map[string][]change{}
	for i := range all {
		p := &all[i]
		for _, f := range p.files {
			if _, taken := out[f.name]; taken {
				return nil, fmt.Errorf("plant %s adds %s, which another plant adds as well", p.Name, f.name)
			}
			out[f.name] = withSwitch(p.Name, f.text)
		}
		for _, e := range p.edits {
			text, err := read(e.file)
			if err != nil {
				return nil, fmt.Errorf("plant %s: %w", p.Name, err)
			}
			if n := strings.Count(text, e.old); n != 1 {
				return nil, fmt.Errorf("plant %s does not fit %s any more: the text to replace occurs %d times, want once:\n%s",
					p.Name, e.file, n, e.old)
			}
			at := strings.Index(text, e.old)
			changes[e.file] = append(changes[e.file], change{plant: p.Name, at: at, end: at + len(e.old), text: e.new})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		text, err := read(name)
		if err != nil {
			return nil, err
		}
		patched, err := apply(name, text, changes[name])
		if err != nil {
			return nil, err
		}
		out[name] = patched
	}
	return out, nil
}

// change replaces the bytes [at, end) of a file.
type change struct {
	plant   string
	at, end int
	text    string
}

// apply makes all changes of a file.
func apply(name, text string, changes []change) (string, error) {
	slices.SortFunc(changes, func(a, b change) int { return a.at - b.at })
	var out strings.Builder
	end := 0
	for i, c := range changes {
		if c.at < end {
			return "", fmt.Errorf("plants %s and %s change the same lines of %s; anchor one of them elsewhere, or use \"with\"",
				changes[i-1].plant, c.plant, name)
		}
		out.WriteString(text[end:c.at])
		out.WriteString(switched(c.plant, c.text))
		end = c.end
	}
	out.WriteString(text[end:])
	return importSwitch(out.String()), nil
}

// switched replaces PLANTED by the condition that the plant is active.
func switched(plant, text string) string {
	return strings.ReplaceAll(text, "PLANTED", fmt.Sprintf("planted.Is(%q)", plant))
}

func withSwitch(plant, text string) string { return importSwitch(switched(plant, text)) }

// importSwitch imports the switch behind the package clause, if the file uses it. Line numbers stay as they are.
func importSwitch(text string) string {
	if !strings.Contains(text, "planted.Is(") {
		return text
	}
	at := 0
	if !strings.HasPrefix(text, "package ") {
		at = strings.Index(text, "\npackage ") + 1
	}
	end := at + strings.IndexByte(text[at:], '\n')
	return text[:end] + `; import "weir/spec/planted"` + text[end:]
}
