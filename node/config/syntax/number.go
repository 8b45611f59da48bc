package syntax

import (
	"errors"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	errRange = errors.New("this number is out of range; text that begins with a digit needs quotes")
	errUnit  = errors.New("this number has an unknown unit; write a size such as 64MB, or put text in quotes")
)

// The forms of a value that begins with a digit or a minus sign.
var (
	// sizeForm has a unit that can only mean a power of 1024.
	sizeForm     = regexp.MustCompile(`^(-?\d{1,19}(?:\.\d{1,19})?)[ \t]*([kKmMgGtTpPeE])(?:[iI][bB]?|[bB])`)
	spacedForm   = regexp.MustCompile(`^\d+(?:\.\d+)?[ \t]+[kKmMgGtT]`)
	wholeForm    = regexp.MustCompile(`^(-?\d+)(?:([kKmMgGtTpPeE])([bBiI]*))?`)
	fractionForm = regexp.MustCompile(`^-?\p{Nd}+\.\p{Nd}+(\.[\p{Nd}.:-]*)?`)
)

const dateForm = "2006-01-02T15:04:05Z"

// Size returns the bytes that a text such as 1GB, 1 GiB or 1.5Gi stands for. It does not accept a unit of one letter, whose meaning depends
// on quotes.
func Size(text string) (int64, bool) {
	m := sizeForm.FindStringSubmatch(text)
	if m == nil || m[0] != text {
		return 0, false
	}
	n, err := scale(m[1], m[2], 1024)
	return n, err == nil
}

// scale multiplies a decimal number by the power of base that the letter of a unit stands for, and drops any fraction of the result.
func scale(number, letter string, base int64) (int64, error) {
	whole, fraction, _ := strings.Cut(number, ".")
	n, _ := new(big.Int).SetString(whole+fraction, 10)
	for range 1 + strings.Index("kmgtpe", strings.ToLower(letter)) {
		n.Mul(n, big.NewInt(base))
	}
	for range fraction {
		n.Quo(n, big.NewInt(10))
	}
	if !n.IsInt64() {
		return 0, errRange
	}
	return n.Int64(), nil
}

// number reads a number, a size, a date or a numeric address. It returns nil, and consumes nothing, if the value is other text.
func (s *scanner) number(inList bool) (data any, err error) {
	rest := s.rest()
	// take consumes the form if the text ends after it, or goes on with one of ends.
	take := func(form, ends string) bool {
		if len(form) < len(rest) && strings.IndexByte(ends, rest[len(form)]) < 0 {
			return false
		}
		s.at += len(form)
		return true
	}
	takeBeforeComment := func(form string) bool { return take(form, wordEnds) || isComment(rest[len(form):]) && take(form, "#/") }

	if m := sizeForm.FindStringSubmatch(rest); m != nil && take(m[0], numberEnds) {
		return scale(m[1], m[2], 1024)
	}
	if form := spacedForm.FindString(rest); form != "" && take(form, numberEnds) {
		return form, nil // the option says how to spell it
	}
	if m := fractionForm.FindStringSubmatch(rest); m != nil && takeBeforeComment(m[0]) {
		if m[1] != "" {
			return m[0], nil
		}
		if data, err = strconv.ParseFloat(m[0], 64); err != nil {
			return nil, errRange
		}
		return data, nil
	}
	if len(rest) >= len(dateForm) && rest[len(dateForm)-1] == 'Z' {
		if date, err := time.Parse(dateForm, rest[:len(dateForm)]); err == nil && takeBeforeComment(rest[:len(dateForm)]) {
			return date, nil
		}
	}

	m := wholeForm.FindStringSubmatch(rest)
	if m == nil {
		return nil, nil
	}
	digits, letter, tail := m[1], m[2], strings.ToLower(m[3])
	plain := letter == ""
	if !take(m[0], numberEnds) && !(plain && inList && take(digits, "]")) && !(plain && rest[0] == '-' && takeBeforeComment(digits)) {
		return nil, nil
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	switch {
	case err != nil:
		return nil, errRange
	case plain:
		return n, nil
	case tail == "":
		return scale(strconv.FormatInt(n, 10), letter, 1000)
	case tail == "b", tail == "i", tail == "ib":
		return scale(strconv.FormatInt(n, 10), letter, 1024)
	}
	return nil, errUnit
}
