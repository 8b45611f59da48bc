package config

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/node/config/spelling"
	"weir/node/config/syntax"
)

// value is a node of the tree with its key and position.
type value struct {
	d            *decoder
	node         *syntax.Value // nil for the configuration as a whole
	key          string
	path         string // see positions
	raw          any    // bool, int64, float64, string, []any, map[string]any, or a time
	file         string
	line, column int
	variable     bool // the key was used as a variable elsewhere
}

// decoder collects the problems and warnings of one file.
type decoder struct {
	problems  Problems
	warnings  Problems
	positions positions
	// emptyPasswords holds the empty passwords by user name. They are errors unless the user is a no_auth_user.
	emptyPasswords map[string]value
	// accounts holds the names of the accounts so far. accountsOfUser numbers those that have a user, in the order of the file.
	accounts       map[string]bool
	accountsOfUser map[string][]int
	// shared are the exports, imports and mappings of accounts.
	shared []sharedItem
	// repeatsChecked holds the entries whose repetitions have been judged.
	repeatsChecked map[*syntax.Value]bool
}

// value unwraps a node of the tree.
func (d *decoder) value(key string, node any) value {
	n := node.(*syntax.Value)
	v := value{d: d, node: n, key: key, raw: n.Data, file: n.File, line: n.Line, column: n.Column, variable: n.Variable}
	v.checkWhole()
	return v
}

func (v value) problem(text string, args ...any) {
	v.d.problems = append(v.d.problems, v.report(text, args...))
}

func (v value) warn(text string, args ...any) {
	v.d.warnings = append(v.d.warnings, v.report(text, args...))
}

// advise adds a notice, which does not fail "weir -t". One that has been given already, as for another account, is not repeated.
func (v value) advise(text string, args ...any) {
	advice := v.report(text, args...)
	advice.Advice = true
	if slices.ContainsFunc(v.d.warnings, func(p Problem) bool { return p.Text == advice.Text }) {
		return
	}
	v.d.warnings = append(v.d.warnings, advice)
}

func (v value) report(text string, args ...any) Problem {
	return Problem{File: v.file, Line: v.line, Column: v.column, Text: fmt.Sprintf(text, args...)}
}

// wrongType reports a value of the wrong type.
func (v value) wrongType(want string) {
	v.problem("%q takes %s, not %s", v.key, want, kind(v.raw))
}

func kind(raw any) string {
	switch raw.(type) {
	case bool:
		return "true or false"
	case int64:
		return "a number"
	case float64:
		return "a fraction"
	case string:
		return "text"
	case []any:
		return "a list"
	case map[string]any:
		return "a block"
	case time.Time:
		return "a date"
	}
	return "nothing"
}

func (v value) text(dst *string) {
	if s, ok := v.raw.(string); ok {
		*dst = s
		return
	}
	v.wrongType("text (a number needs quotes there)")
}

// secret reads a password or a token. It rejects an empty one, which usually comes from an unset variable and would admit anyone.
func (v value) secret(dst *string) {
	before := len(v.d.problems)
	if v.credential(dst); *dst == "" && len(v.d.problems) == before {
		v.unprotected()
	}
}

func (v value) unprotected() {
	v.problem("%q is empty, which would protect nothing; leave it out if that is meant", v.key)
}

// checkEmptyPasswords rejects empty passwords, except that of a no_auth_user, which needs no credentials anyway.
func (d *decoder) checkEmptyPasswords(c *Config) {
	for _, name := range slices.Sorted(maps.Keys(d.emptyPasswords)) {
		if name != c.NoAuthUser && name != c.WebSocket.NoAuthUser {
			d.emptyPasswords[name].unprotected()
		}
	}
}

func (v value) boolean(dst *bool) {
	if b, ok := v.raw.(bool); ok {
		*dst = b
		return
	}
	v.wrongType("true or false")
}

// looksLikeSize matches a number with a unit that is ambiguous or misspelled.
var looksLikeSize = regexp.MustCompile(`(?i)^[\d.,_]+\s*(b|bytes|[kmgt]i?b?)$`)

// number reads a whole number within [lo, hi], which may be a size in quotes.
func (v value) number(lo, hi int64) (int64, bool) {
	n, ok := v.raw.(int64)
	text, isText := v.raw.(string)
	if isText {
		n, ok = syntax.Size(text)
	}
	if !ok && looksLikeSize.MatchString(text) {
		v.problem("%q takes a number, not text; write it without quotes, and a size in the form 512KB, 64MB or 1.5GB", v.key)
		return 0, false
	}
	if !ok {
		v.wrongType("a number")
		return 0, false
	}
	if n < lo || n > hi {
		v.problem("%q is %d, which is not within %d and %d", v.key, n, lo, hi)
		return 0, false
	}
	return n, true
}

func (v value) integer(dst *int, lo, hi int64) {
	if n, ok := v.number(lo, hi); ok {
		*dst = int(n)
	}
}

func (v value) integer64(dst *int64, lo, hi int64) {
	if n, ok := v.number(lo, hi); ok {
		*dst = n
	}
}

// size reads a size: what number reads, or text that ends in K, M, G or T, in powers of 1024.
func (v value) size(dst *int64) {
	s, ok := v.raw.(string)
	if _, hasUnit := syntax.Size(s); !ok || hasUnit {
		v.integer64(dst, Dynamic, math.MaxInt64)
		return
	}
	if s == "" {
		*dst = 0
		return
	}
	shift := strings.IndexByte("KMGT", s[len(s)-1])
	n, err := strconv.ParseInt(s[:len(s)-1], 10, 64)
	bits := 10 * (shift + 1)
	if shift < 0 || err != nil || n < 0 || n > math.MaxInt64>>bits {
		v.problem("%q is %q; write a size without quotes, in the form 1048576, 64MB or 1.5GB", v.key, s)
		return
	}
	*dst = n << bits
}

// sizeMax bounds sizes so that sums of them do not overflow.
const sizeMax = 1 << 60

// duration reads a duration string. A bare number means seconds, as in old files, and causes a warning.
func (v value) duration(dst *int64) {
	switch raw := v.timeValue().(type) {
	case string:
		d, err := time.ParseDuration(raw)
		if err != nil || d < 0 {
			v.problem("%q is %q; a duration is a number with a unit, such as \"2m\" or \"1.5s\"", v.key, raw)
			return
		}
		*dst = int64(d)
	case int64:
		if raw < 0 || raw > int64(1<<63-1)/int64(time.Second) {
			v.problem("%q is %d seconds, which is out of range", v.key, raw)
			return
		}
		*dst = raw * int64(time.Second)
		v.warn("invalid use of field %q: %s should be converted to a duration; a number means seconds, so write %q",
			v.key, v.key, time.Duration(*dst))
	default:
		v.wrongType("a duration in quotes")
	}
}

// seconds reads a number of seconds, whole or not, or a duration as text.
func (v value) seconds(dst *int64) {
	text := ""
	switch raw := v.timeValue().(type) {
	case string:
		text = raw
	case int64:
		text = strconv.FormatInt(raw, 10) + "s"
	case float64:
		text = strconv.FormatFloat(raw, 'f', -1, 64) + "s"
	default:
		v.wrongType("a number of seconds or a duration")
		return
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		v.problem("%q is %q, which is not a duration", v.key, text)
		return
	}
	*dst = int64(d)
}

// timeValue returns the value as a duration is meant. The grammar reads 2m without quotes as two million, but nobody means 23 days by it.
func (v value) timeValue() any {
	if n, ok := v.raw.(int64); ok && v.node.Millions {
		return fmt.Sprintf("%dm", n/1_000_000)
	}
	return v.raw
}

// texts reads a string or a list of strings.
func (v value) texts() []string {
	if s, ok := v.raw.(string); ok {
		return []string{s}
	}
	list, ok := v.items("text or a list of texts")
	if !ok {
		return nil
	}
	out := make([]string, 0, len(list))
	for _, item := range list {
		var s string
		item.text(&s)
		out = append(out, s)
	}
	return out
}

func (v value) items(want string) ([]value, bool) {
	list, ok := v.raw.([]any)
	if !ok {
		v.wrongType(want)
		return nil, false
	}
	out := make([]value, len(list))
	for i, node := range list {
		out[i] = v.d.value(v.key, node)
	}
	return out, true
}

// entries returns the pairs of a block whose keys the user chooses, such as the names of accounts, in the order of the file.
func (v value) entries(want string) ([]value, bool) {
	pairs, ok := v.pairs(want)
	for i, pair := range pairs {
		pairs[i].path = v.pathOf(pair, pair.key)
		if !pair.variable {
			pair.checkRepeats("")
		}
	}
	return pairs, ok
}

// pairs returns the entries of a block in the order of the file.
func (v value) pairs(want string) ([]value, bool) {
	block, ok := v.raw.(map[string]any)
	if !ok {
		v.wrongType(want)
		return nil, false
	}
	out := make([]value, 0, len(block))
	for _, key := range slices.Sorted(maps.Keys(block)) {
		out = append(out, v.d.value(key, block[key]))
	}
	slices.SortStableFunc(out, func(a, b value) int {
		return cmp.Or(strings.Compare(a.file, b.file), a.line-b.line, a.column-b.column)
	})
	return out, true
}

// field is an option of a block: its names and the function that reads it. A nil take marks an unsupported option.
type field struct {
	names string // separated by spaces
	take  func(value)
}

// block passes each entry of a block to the field of that name.
func (v value) block(fields []field) {
	pairs, ok := v.pairs("a block")
	if !ok {
		return
	}
	latest := map[*field]int{} // indexes pairs
	for i, pair := range pairs {
		option := strings.ToLower(pair.key)
		f := find(fields, option)
		if f != nil {
			name, _, _ := strings.Cut(f.names, " ")
			pair.path = v.pathOf(pair, name)
			pair.checkRepeats(option)
			if earlier, ok := latest[f]; ok {
				pair.checkSynonym(f, pairs[earlier], v.node == nil)
			}
			latest[f] = i
		}
		switch {
		case f != nil && f.take != nil:
			pair.read(f.take)
		case f != nil:
			pair.refuse()
		case !pair.variable:
			pair.unknown(fields)
		}
	}
}

// unknown reports an entry that is none of the fields of its block, and suggests a supported one with a similar name.
func (v value) unknown(fields []field) {
	var names []string
	for _, f := range fields {
		if f.take != nil {
			names = append(names, strings.Fields(f.names)...)
		}
	}

	if meant := spelling.Closest(strings.ToLower(v.key), names); meant != "" {
		v.problem("unknown field %q; did you mean %q?", v.key, meant)
		return
	}
	v.problem("unknown field %q", v.key)
}

func find(fields []field, key string) *field {
	for i := range fields {
		for name := range strings.FieldsSeq(fields[i].names) {
			if name == key {
				return &fields[i]
			}
		}
	}
	return nil
}
