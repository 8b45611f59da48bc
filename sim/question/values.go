package question

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/node/config/spelling"
)

// value reads and writes one field of a question.
type value struct {
	set func(text string) error
	// get returns the field as YAML, or "" if it is not set.
	get func() string
	// list says that the file may give several values, each of which is passed to set.
	list bool
	// nested are the keys of a value that is a mapping. Such a value has no set.
	nested []setting
}

// words are the texts that stand for values outside the range of a setting.
type words[T any] []struct {
	text  string
	value T
}

// notation says how a kind of quantity is written.
type notation struct {
	noun   string
	parse  func(string) (int64, error)
	format func(int64) string
}

func ranged[T ~int | ~int64](n notation, field *T, least, most int64, special words[T]) value {
	set := func(text string) error {
		for _, word := range special {
			if word.text == text {
				*field = word.value
				return nil
			}
		}
		if v, err := n.parse(text); err == nil && least <= v && v <= most {
			*field = T(v)
			return nil
		}

		wanted := fmt.Sprintf("%s from %s to %s", n.noun, n.format(least), n.format(most))
		if len(special) > 0 {
			wanted += ", or " + special[0].text
		}
		return errors.New("write " + wanted)
	}
	get := func() string {
		for _, word := range special {
			if word.value == *field {
				return word.text
			}
		}
		if int64(*field) < least {
			return ""
		}
		return n.format(int64(*field))
	}
	return value{set: set, get: get}
}

var wholeNumbers = notation{
	noun:   "a whole number",
	parse:  func(text string) (int64, error) { return strconv.ParseInt(strings.ReplaceAll(text, "_", ""), 10, 64) },
	format: func(n int64) string { return strconv.FormatInt(n, 10) },
}

func number(field *int, least, most int64, special words[int]) value {
	return ranged(wholeNumbers, field, least, most, special)
}

var (
	times = notation{
		noun:   "a time with its unit (us, ms, s, m, h or d),",
		parse:  parseTime,
		format: func(n int64) string { return shortenTime.Replace(time.Duration(n).String()) },
	}
	shortenTime = strings.NewReplacer("h0m0s", "h", "m0s", "m", "µ", "u")

	// spaceBeforeUnit finds the space in "20 ms", and leadingDays divides "1d12h".
	spaceBeforeUnit = regexp.MustCompile(` +(\pL)`)
	leadingDays     = regexp.MustCompile(`^(\d{1,4}(?:\.\d+)?)d(\d.*)?$`)
)

func parseTime(text string) (nanos int64, err error) {
	days, rest := "0", spaceBeforeUnit.ReplaceAllString(text, "$1")
	if parts := leadingDays.FindStringSubmatch(rest); parts != nil {
		days, rest = parts[1], cmp.Or(parts[2], "0")
	}
	asHours, daysErr := time.ParseDuration(days + "h")
	d, restErr := time.ParseDuration(rest)
	return int64(24*asHours + d), errors.Join(daysErr, restErr)
}

func duration(field *time.Duration, least, most time.Duration, special words[time.Duration]) value {
	return ranged(times, field, int64(least), int64(most), special)
}

// percentSyntax requires the percent sign, because 0.5 could also mean a half.
var percentSyntax = regexp.MustCompile(`^(?:0|(\d+)(?:\.(\d{1,4}))? ?%)$`)

// share is a percentage, which is kept in millionths.
func share(field *int) value {
	const percent = million / 100
	parse := func(text string) (int64, error) {
		parts := percentSyntax.FindStringSubmatch(text)
		if parts == nil {
			return 0, strconv.ErrSyntax
		}
		decimals := (parts[2] + "0000")[:4]
		return strconv.ParseInt(parts[1]+decimals, 10, 64)
	}
	format := func(n int64) string {
		decimals := strings.TrimRight(fmt.Sprintf(".%04d", n%percent), ".0")
		return fmt.Sprintf("%d%s%%", n/percent, decimals)
	}
	return ranged(notation{"a percentage", parse, format}, field, 0, million, nil)
}

// sizeSyntax matches a size in upper case. As in the configuration of a server, a KB has 1024 bytes.
var sizeSyntax = regexp.MustCompile(`^(\d+) ?(?:B?|([KMG])I?B)$`)

func size(field *int, least, most int64, special words[int]) value {
	units := []string{"", "K", "M", "G"}
	parse := func(text string) (int64, error) {
		parts := sizeSyntax.FindStringSubmatch(strings.ToUpper(text))
		if parts == nil {
			return 0, strconv.ErrSyntax
		}
		n, err := strconv.ParseInt(parts[1], 10, 64)
		shift := 10 * slices.Index(units, parts[2])
		return min(n, math.MaxInt>>shift) << shift, err
	}
	format := func(n int64) string {
		for i := len(units) - 1; i > 0; i-- {
			if n%(1<<(10*i)) == 0 {
				return fmt.Sprintf("%d%sB", n>>(10*i), units[i])
			}
		}
		return strconv.FormatInt(n, 10)
	}
	return ranged(notation{"a whole number of bytes, KB, MB or GB,", parse, format}, field, least, most, special)
}

func boolean(field *bool) value {
	set := func(text string) error {
		text = strings.ToLower(text)
		*field = slices.Contains([]string{"true", "yes", "on"}, text)
		if !*field && !slices.Contains([]string{"false", "no", "off"}, text) {
			return errors.New("write true or false")
		}
		return nil
	}
	return value{set: set, get: func() string { return strconv.FormatBool(*field) }}
}

func choice(field *string, choices ...string) value {
	set := func(text string) error {
		if !slices.Contains(choices, strings.ToLower(text)) {
			return errors.New(suggest(text, choices))
		}
		*field = strings.ToLower(text)
		return nil
	}
	return value{set: set, get: func() string { return *field }}
}

var nameSyntax = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$`)

func name(field *string) value {
	set := func(text string) error {
		if !nameSyntax.MatchString(text) || strings.EqualFold(text, "null") {
			return errors.New("write the name of a stream or bucket, such as ORDERS: up to 64 letters from A to Z, digits, - and _")
		}
		*field = text
		return nil
	}
	return value{set: set, get: func() string { return *field }}
}

// server is a role, another word, or the number of a server.
func server(field *string, servers int, word string) value {
	choices := []string{Leader, Follower, word}
	for n := range servers {
		choices = append(choices, strconv.Itoa(n+1))
	}
	return choice(field, choices...)
}

func targets(field *[]string, servers int) value {
	set := func(text string) error {
		if strings.Contains(text, ",") || strings.EqualFold(text, "followers") {
			return errors.New("write several targets in brackets, as in [1, 2] or [follower, follower]")
		}
		if d, err := time.ParseDuration(text); err == nil && d > 0 {
			return errors.New(`name the target here, and give times their own keys, as in "{slow_disk: leader, by: 200ms, for: 5s}"`)
		}

		if strings.HasPrefix(strings.ToLower(text), "worker") {
			return errors.New(`this fault strikes servers; for workers, write "kill_workers: ORDERS" with the name of their stream`)
		}

		var target string
		if err := server(&target, servers, All).set(text); err != nil {
			return err
		}
		repeated := target != Follower && slices.Contains(*field, target)
		*field = append(*field, target)
		if repeated || len(*field) > servers || len(*field) > 1 && slices.Contains(*field, All) {
			return errors.New("the list names a server twice")
		}
		return nil
	}
	get := func() string {
		if len(*field) == 1 {
			return (*field)[0]
		}
		return "[" + strings.Join(*field, ", ") + "]"
	}
	return value{set: set, get: get, list: true}
}

// closest returns the choice that a mistaken word probably means, or "".
func closest(word string, choices []string) string {
	plain := strings.ToLower(strings.NewReplacer(" ", "_", "-", "_").Replace(word))
	for _, c := range choices {
		if strings.EqualFold(c, plain) || c == synonyms[plain] || c == "usual_"+plain {
			return c
		}
	}
	if c := spelling.Closest(word, choices); c != "" {
		return c
	}
	return spelling.Closest(plain, choices)
}

// suggest says what to write in place of a word.
func suggest(word string, choices []string) string {
	if c := closest(word, choices); c != "" {
		return fmt.Sprintf("did you mean %q?", c)
	}
	return "choose from " + strings.Join(choices, ", ")
}
