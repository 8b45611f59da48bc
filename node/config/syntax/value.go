// Package syntax parses the configuration language of nats-server. Each value remembers its position, its quoting and the values that it
// replaced, so that package config can refuse a file which does not mean what it says. The package knows no option, and its errors quote no
// value, because any value may be a secret.
package syntax

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// Position is a place in a file.
type Position struct {
	File string
	// Line counts from 1. Column counts bytes as nats-server does: from 0 in the first line, and from 1 in the others.
	Line, Column int
}

// Value is an entry of a block or an item of a list. The position of an entry is that of its key.
type Value struct {
	Position
	// Data is a bool, int64, float64, string or time.Time, or a []any or map[string]any whose elements are of type *Value.
	Data any
	// Replaced holds the earlier entries of the block that had the same key, oldest first.
	Replaced []*Value
	// Cut is set if Data is only the beginning of an environment variable.
	Cut *Cut
	// DoubleQuoted says that Data is text in double quotes.
	DoubleQuoted bool
	// Millions says that Data is a number that was written with the unit m, which a duration takes for minutes.
	Millions bool
	// Variable says that another value refers to this entry.
	Variable bool

	// height is how deeply Data is nested.
	height uint8
	// cost is what Data counts towards ExpandedBytesMax.
	cost int64
}

// Cut describes an environment variable that goes on after its first value.
type Cut struct {
	// Name is the name of the variable.
	Name string
	// Characters is how many of its characters were read, apart from leading white space and quotes. An escape counts as what it stands for.
	Characters int
	// Quoted says that the value which was read stands in quotes.
	Quoted bool
}

// Error is a mistake in the grammar, or a variable or file that is missing.
type Error struct {
	Position
	// Err says what is wrong.
	Err error
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf("%s:%d:%d: %v", e.File, e.Line, e.Column, e.Err)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Digest returns the hash of the JSON form of a value's data, as nats-server reports it for a configuration. Positions, comments and the
// order of keys do not affect it.
func Digest(data any) string {
	hash := sha256.New()
	out := bufio.NewWriterSize(hash, 256)
	writeJSON(out, data)
	_ = out.WriteByte('\n') // writing to a hash cannot fail
	_ = out.Flush()
	return fmt.Sprintf("sha256:%x", hash.Sum(nil))
}

// writeJSON streams the form, which variables can make far larger than the file.
func writeJSON(out *bufio.Writer, data any) {
	switch data := data.(type) {
	case *Value:
		writeJSON(out, data.Data)
	case []any:
		_ = out.WriteByte('[')
		for i, item := range data {
			if i > 0 {
				_ = out.WriteByte(',')
			}
			writeJSON(out, item)
		}
		_ = out.WriteByte(']')
	case map[string]any:
		_ = out.WriteByte('{')
		for i, key := range slices.Sorted(maps.Keys(data)) {
			if i > 0 {
				_ = out.WriteByte(',')
			}
			writeJSON(out, key)
			_ = out.WriteByte(':')
			writeJSON(out, data[key])
		}
		_ = out.WriteByte('}')
	default:
		text, _ := json.Marshal(data) // the parser yields no infinite number and no year beyond 9999
		_, _ = out.Write(text)
	}
}
