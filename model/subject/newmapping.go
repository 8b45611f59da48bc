package subject

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// function is a mapping function in a destination.
type function uint8

// The mapping functions, with their arguments. A token argument is the number of a "*" in the source, from 1.
const (
	noFunction     function = iota
	wildcard                // token
	partition               // number of buckets, tokens to hash (default: the whole subject)
	splitFromLeft           // token, bytes before the cut
	splitFromRight          // token, bytes after the cut
	sliceFromLeft           // token, bytes of each slice
	sliceFromRight          // token, bytes of each slice
	split                   // token, separator
	left                    // token, bytes to keep
	right                   // token, bytes to keep
	randomNumber            // number of possible values
)

// functionNames are the names in destinations. Each capital letter may also be written in lower case.
var functionNames = [...]string{
	wildcard: "Wildcard", partition: "Partition", splitFromLeft: "SplitFromLeft", splitFromRight: "SplitFromRight",
	sliceFromLeft: "SliceFromLeft", sliceFromRight: "SliceFromRight", split: "Split", left: "Left", right: "Right",
	randomNumber: "Random",
}

// String implements fmt.Stringer.
func (f function) String() string { return functionNames[f] }

// The errors of NewMapping. Their texts are part of the API.
var (
	errBadSubject = errors.New("invalid subject")
	errTransform  = errors.New("invalid mapping destination: invalid transform")
	errFunction   = errors.New("invalid mapping destination: unknown function")
	errOutOfRange = errors.New("invalid mapping destination: wildcard index out of range")
	errFewArgs    = errors.New("invalid mapping destination: not enough arguments passed to the function")
	errArg        = errors.New("invalid mapping destination: function argument is invalid or in the wrong format")
	errManyArgs   = errors.New("invalid mapping destination: too many arguments passed to the function")
)

// NewMapping compiles a subject transform. An empty source means ">". An empty destination yields a nil Mapping and no error.
func NewMapping(source, destination string) (*Mapping, error) {
	if destination == "" {
		return nil, nil
	}
	if source == "" {
		source = ">"
	}
	tokens := strings.Split(destination, ".")
	if err := checkDestination(tokens); err != nil {
		return nil, err
	}
	from := strings.Split(source, ".")
	keepsTail := tokens[len(tokens)-1] == ">"
	if !Valid(source) || slices.Contains(tokens, "*") || keepsTail != (from[len(from)-1] == ">") {
		return nil, errBadSubject
	}
	m := &Mapping{source: source, tail: -1}
	if keepsTail {
		m.tail, tokens = len(from)-1, tokens[:len(tokens)-1]
	}
	var wildcards []int
	for i, token := range from {
		if token == "*" {
			wildcards = append(wildcards, i)
		}
	}
	reads := 0
	for _, token := range tokens {
		compiled, err := compileToken(token, wildcards, HasWildcard(source))
		if err != nil {
			return nil, err
		}
		// The output is bounded, but partition can read any amount of input to produce one number.
		if reads += len(compiled.from); reads > TokensMax {
			return nil, errManyArgs
		}
		m.tokens = append(m.tokens, compiled)
	}
	return m, nil
}

// DestinationPattern returns a pattern that matches every subject that a destination can produce. It ends in ">" at the first function that
// can produce several tokens. The result is unspecified for a destination that NewMapping rejects.
func DestinationPattern(destination string) string {
	tokens := strings.Split(destination, ".")
	for i, token := range tokens {
		f := noFunction
		if body, isCall := callBody(token); isCall {
			if f, _ = cutFunction(body); f == noFunction {
				f = wildcard
			}
		} else if _, isWildcard := numberedWildcard(token); isWildcard {
			f = wildcard
		}
		switch f {
		case noFunction:
		case split, splitFromLeft, splitFromRight, sliceFromLeft, sliceFromRight:
			return strings.Join(append(tokens[:i], ">"), ".")
		default:
			tokens[i] = "*"
		}
	}
	return strings.Join(tokens, ".")
}

// numberedWildcard reads the short form of {{wildcard(n)}}, which is $n.
func numberedWildcard(token string) (n int, is bool) {
	if len(token) < 2 || token[0] != '$' {
		return 0, false
	}
	n, err := strconv.Atoi(token[1:])
	return n, err == nil
}

// checkDestination validates each token on its own.
func checkDestination(tokens []string) error {
	if len(tokens) > TokensMax {
		return errTransform
	}
	for i, token := range tokens {
		switch body, isCall := callBody(token); {
		case token == "", i > 0 && tokens[i-1] == ">":
			return withToken(errTransform, token)
		case isCall:
			if f, _ := cutFunction(body); f == noFunction {
				return withToken(errFunction, token)
			}
		case strings.ContainsAny(token, "\t\n\f\r "):
			return errTransform
		}
	}
	return nil
}

// withToken adds the offending token to an error.
func withToken(err error, token string) error {
	if token == "" {
		return err
	}
	return fmt.Errorf("%w in %s", err, token)
}

// callBody returns the text inside {{...}}.
func callBody(token string) (string, bool) {
	if len(token) <= len("{{}}") || !strings.HasPrefix(token, "{{") || !strings.HasSuffix(token, "}}") {
		return "", false
	}
	return strings.TrimSpace(token[2 : len(token)-2]), true
}

// cutFunction splits "name(arguments)".
func cutFunction(body string) (function, []string) {
	name, rest, called := strings.Cut(body, "(")
	if !called || !strings.HasSuffix(rest, ")") {
		return noFunction, nil
	}
	name = strings.TrimSpace(name)
	for i, known := range functionNames {
		if known != "" && isNamed(name, known) {
			args := strings.Split(rest[:len(rest)-1], ",")
			for j := range args[1:] {
				args[j+1] = strings.TrimLeft(args[j+1], " \t\n\f\r")
			}
			return function(i), args
		}
	}
	return noFunction, nil
}

func isNamed(name, known string) bool {
	if len(name) != len(known) {
		return false
	}
	for i := range len(known) {
		isCapital := known[i] >= 'A' && known[i] <= 'Z'
		if name[i] != known[i] && (!isCapital || name[i] != known[i]+'a'-'A') {
			return false
		}
	}
	return true
}

// compileToken compiles a destination token. wildcards are the positions of "*" in the source; hasWildcard also counts ">".
func compileToken(token string, wildcards []int, hasWildcard bool) (mappedToken, error) {
	t := mappedToken{text: token}
	var from []int
	if body, isCall := callBody(token); isCall {
		var args []string
		t.function, args = cutFunction(body)
		err := error(nil)
		if from, err = t.parse(args); err != nil {
			return t, withToken(err, token)
		}
	} else if n, is := numberedWildcard(token); is {
		t.function, from = wildcard, []int{n}
	}
	switch {
	case t.function == noFunction, t.function == randomNumber:
		return t, nil
	case !hasWildcard && t.function == partition:
		return t, nil // hashes the whole subject
	case !hasWildcard:
		return t, withToken(errOutOfRange, token)
	}
	for _, n := range from {
		switch {
		case n > len(wildcards):
			return t, withToken(errOutOfRange, fmt.Sprintf("%s: [%d]", token, n))
		case n < 1:
			t.from = append(t.from, 0) // as in nats-server: the first token of the subject
		default:
			t.from = append(t.from, wildcards[n-1])
		}
	}
	return t, nil
}

// parse parses the function's arguments and returns those that refer to wildcards.
func (t *mappedToken) parse(args []string) (from []int, err error) {
	numbers := args
	switch t.function {
	case wildcard:
		if len(args) > 1 {
			return nil, errManyArgs
		}
		if args[0] == "" {
			return nil, errFewArgs
		}
	case partition:
	case randomNumber:
		if len(args) > 1 {
			return nil, errFewArgs // sic, as in nats-server
		}
	default:
		if len(args) < 2 {
			return nil, errFewArgs
		}
		if len(args) > 2 {
			return nil, errManyArgs
		}
		if t.function == split {
			if t.text = args[1]; strings.ContainsAny(t.text, " .") {
				return nil, errArg
			}
			numbers = args[:1]
		}
	}
	for _, arg := range numbers {
		n, err := strconv.Atoi(strings.Trim(arg, " "))
		if err != nil {
			return nil, errArg
		}
		from = append(from, n)
	}
	at := 0 // position of the argument that is not a wildcard number
	switch t.function {
	case wildcard, split:
		return from, nil
	case partition, randomNumber:
	default:
		at = 1
	}
	if from[at] > math.MaxInt32 || from[at] < math.MinInt32 {
		return nil, errArg
	}
	t.number = int32(from[at])
	return slices.Delete(from, at, at+1), nil
}
