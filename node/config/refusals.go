package config

import (
	"fmt"
	"strings"

	"weir/node/config/syntax"
)

// positions holds where a file sets its options. The key is the path of an option: its first name after those of the blocks around it,
// as in "cluster.tls.verify" or "accounts.A.imports". Options inside lists have no path.
type positions map[string]position

type position struct {
	syntax.Position
	// unreadable says that Apply has reported a problem in the option, or somewhere inside it.
	unreadable bool
}

// nearest returns the position of an option, or else that of the innermost block around it that the file has, or else the zero value.
func (p positions) nearest(option string) position {
	at, found := p[option]
	for !found && option != "" {
		option = option[:max(strings.LastIndexByte(option, '.'), 0)]
		at, found = p[option]
	}
	return at
}

// first returns the first of some options that the file has, or else the last.
func (p positions) first(options ...string) (option string) {
	for _, option = range options {
		if _, found := p[option]; found {
			break
		}
	}
	return option
}

// pathOf returns the path of an entry of the block v, and records where the entry stands.
func (v value) pathOf(entry value, name string) string {
	if v.node != nil && v.path == "" { // inside a list
		return ""
	}
	path := strings.TrimPrefix(v.path+"."+name, ".")
	v.d.positions[path] = position{Position: entry.node.Position}
	return path
}

// read passes the option v to take, and records whether that finds a problem.
func (v value) read(take func(value)) {
	before := len(v.d.problems)
	if take(v); len(v.d.problems) > before && v.path != "" {
		v.d.positions[v.path] = position{Position: v.node.Position, unreadable: true}
	}
}

// Refusal returns a problem at the line of the option with this path, such as "cluster.tls.verify". If the file lacks the option, the line
// is that of the nearest block around it. The problem has no line if the file has neither, as when flags configure the server.
func (c *Config) Refusal(option, text string, args ...any) Problem {
	at := c.positions.nearest(option)
	return Problem{File: at.File, Line: at.Line, Column: at.Column, Text: fmt.Sprintf(text, args...)}
}

// refusals collects what Check finds, so that an operator learns of everything in one run.
type refusals struct {
	config *Config
	found  Problems
}

// add refuses the configuration because of an option, which is a path as [Config.Refusal] describes it.
func (r *refusals) add(option, text string, args ...any) {
	if r.config.positions.nearest(option).unreadable {
		return // most likely a consequence of what Apply has reported
	}
	r.found = append(r.found, r.config.Refusal(option, text, args...))
}
