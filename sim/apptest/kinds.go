//go:build unix

package apptest

import (
	"fmt"
	"slices"
	"strings"

	"weir/sim/internal/testcluster"
)

// A fault is saved under a name that must select the same place of the program in every run. So the names of operations lose what varies:
//
//	publish orders.7f3a   publish orders.91c2                     publish orders.*    each run has other tokens
//	put STOCK.sock        put STOCK.hat        put STOCK.shoe     put STOCK.*         several values take turns in the last token
//	ack JOBS.mailer       ack JOBS.billing                        they stay apart
//
// Headers are part of a name only where they tell two writes apart. A saved fault then still fits after a fix that adds a message ID.

// kind is the messages that one process exchanges for one operation, in one direction.
type kind struct {
	process   string
	message   testcluster.Message
	operation string // a value of Aim.Operation
}

// runSet has a bit for each run without faults.
type runSet uint8

// vocabulary is what the runs without faults have shown about the names of operations.
type vocabulary struct {
	allRuns runSet
	// firsts has the first tokens of all subjects, and the runs in which they occur.
	firsts map[string]runSet
	// tokens has the values of a token and the runs in which they occur, by the token's slot.
	tokens map[string]map[string]runSet
	// headers has the different sets of headers, by the name of an operation without them.
	headers map[string][]string
	// names remembers the names that kindOf has found.
	names map[testcluster.Operation]string
}

// How many values that are the same in every run make a token variable. Where they are no numbers and do not end a subject, they are more
// often the names of events or consumers, which different code handles.
const fewValues, manyValues = 3, 8

func learnVocabulary(runs []result) *vocabulary {
	v := &vocabulary{
		firsts: map[string]runSet{}, tokens: map[string]map[string]runSet{}, headers: map[string][]string{}, names: map[testcluster.Operation]string{},
	}
	operations := map[testcluster.Operation]runSet{}
	for i, r := range runs {
		v.allRuns |= 1 << i
		for _, m := range r.Messages {
			operations[m.Operation] |= 1 << i
			v.firsts[testcluster.Token.FindString(m.Operation.Subject)] |= 1 << i
		}
	}

	for op, in := range operations { // order-free: unions
		tokens := testcluster.Token.FindAllString(op.Subject, -1)
		for i, token := range tokens {
			key := v.slot(op.Verb, tokens, i)
			if v.tokens[key] == nil {
				v.tokens[key] = map[string]runSet{}
			}
			v.tokens[key][token] |= in
		}
	}
	for op := range operations { // order-free: only membership is read
		if name := v.generalize(op).String(); !slices.Contains(v.headers[name], op.Headers) {
			v.headers[name] = append(v.headers[name], op.Headers)
		}
	}
	return v
}

// slot identifies the position of a token among operations that are otherwise alike.
func (v *vocabulary) slot(verb string, tokens []string, position int) string {
	others := slices.Clone(tokens)
	for i := range others {
		if i == position || v.looksLikeID(tokens, i) {
			others[i] = "*"
		}
	}
	return fmt.Sprint(verb, position, others)
}

// looksLikeID reports whether a token has a digit, unless it is a fixed prefix such as "v1", or the name of a stream.
func (v *vocabulary) looksLikeID(tokens []string, position int) bool {
	return hasDigit(tokens[position]) && (position > 0 || v.firsts[tokens[0]] != v.allRuns)
}

func hasDigit(token string) bool { return strings.ContainsAny(token, "0123456789") }

// generalize replaces the variable tokens of an operation's subject by "*".
func (v *vocabulary) generalize(op testcluster.Operation) testcluster.Operation {
	tokens, position := testcluster.Token.FindAllString(op.Subject, -1), -1
	op.Subject = testcluster.Token.ReplaceAllStringFunc(op.Subject, func(token string) string {
		if position++; v.varies(op, tokens, position) {
			return "*"
		}
		return token
	})
	return op
}

func (v *vocabulary) varies(op testcluster.Operation, tokens []string, position int) bool {
	token, values := tokens[position], v.tokens[v.slot(op.Verb, tokens, position)]
	if len(values) >= fewValues {
		for _, in := range values { // order-free: any will do
			if in != v.allRuns {
				return true
			}
		}
	}
	if values[token] != v.allRuns {
		return v.looksLikeID(tokens, position) // only a fault may lead here, and then there is nothing to compare with
	}
	namesData := position > 0 && position == len(tokens)-1 && (op.Writes() || op.Verb == "get")
	return len(values) >= manyValues || len(values) >= fewValues && (namesData || hasDigit(token))
}

func (v *vocabulary) kindOf(m testcluster.Recorded) kind {
	name, known := v.names[m.Operation]
	if !known {
		general := v.generalize(m.Operation)
		name = general.String()
		if slices.ContainsFunc(v.headers[name], func(headers string) bool { return headers != general.Headers }) {
			name = general.WithHeaders()
		}
		v.names[m.Operation] = name
	}
	return kind{m.Process, m.Kind, name}
}
