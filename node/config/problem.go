package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Problem is an error or a warning at one position of a configuration file.
type Problem struct {
	// File, Line (from 1) and Column (from 0) are the position. Line is 0 if it is unknown.
	File         string
	Line, Column int
	// Text describes the problem.
	Text string
	// Advice marks a warning about a valid configuration.
	Advice bool
	// Directory is a relative path that was probably meant to be expanded. See [Problems.Locate].
	Directory string
}

// Error implements error.
func (p Problem) Error() string {
	text := WithoutSecrets(p.Text)
	if p.Line == 0 {
		return text
	}
	return fmt.Sprintf("%s:%d:%d: %s", p.File, p.Line, p.Column, text)
}

// seed matches the seed of an nkey. A post-quantum seed names its algorithm in three more characters.
var seed = regexp.MustCompile(`\bS[OAUXNC](?:PQ[A-Z2-7])?[A-Z2-7]{56}\b`)

// userInfo matches the credentials of a quoted address, and badPort the part of a password that net/url takes for a port.
var (
	userInfo = regexp.MustCompile(`"(?:([a-z-]+://)|[^"\s]*:)[^"\s]*@`)
	badPort  = regexp.MustCompile(`(@[^"]*": invalid port) "[^"]*"`)
)

// WithoutSecrets hides the seeds in a message, and the credentials of the addresses that it quotes. Seeds are easily pasted where a public key
// belongs, and errors quote what they cannot read.
func WithoutSecrets(text string) string {
	text = seed.ReplaceAllLiteralString(text, "(a seed, not shown)")
	text = userInfo.ReplaceAllString(text, `"${1}***@`)
	return badPort.ReplaceAllString(text, "$1")
}

// Problems lists the problems of a configuration in file order.
type Problems []Problem

// Error returns one line for each problem.
func (p Problems) Error() string {
	lines := make([]string, len(p))
	for i := range p {
		lines[i] = p[i].Error()
	}
	return strings.Join(lines, "\n")
}

// WithoutAdvice returns the problems without those that are advice only.
func (p Problems) WithoutAdvice() Problems {
	return slices.DeleteFunc(slices.Clone(p), func(one Problem) bool { return one.Advice })
}

// Advice returns the problems that are advice only.
func (p Problems) Advice() Problems {
	return slices.DeleteFunc(slices.Clone(p), func(one Problem) bool { return !one.Advice })
}

// Join returns the problems of all errors as one error, in file order. An error of another type is a problem without a line.
func Join(errs ...error) error {
	var all Problems
	for _, err := range errs {
		var more Problems
		if err != nil && !errors.As(err, &more) {
			more = Problems{{Text: err.Error()}}
		}
		all = append(all, more...)
	}
	all.sort()
	return all.err()
}

// err returns the problems as an error, nil for none.
func (p Problems) err() error {
	if len(p) == 0 {
		return nil
	}
	return p
}

func (p Problems) sort() {
	slices.SortStableFunc(p, func(a, b Problem) int {
		return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line, a.Column-b.Column)
	})
}
