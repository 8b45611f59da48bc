// Package meta is a state machine whose result depends on the version of Go.
package meta

import "strings"

// Tag normalizes a tag.
func Tag(tag string) string { return strings.ToLower(tag) }
