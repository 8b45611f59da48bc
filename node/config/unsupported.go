package config

import (
	"math"
	"strings"
)

// An option of nats-server that weir does not carry out is refused if a server without it would be less safe or would serve something else,
// and otherwise ignored with a notice.

// unsupported lists options that are refused.
func unsupported(names string) field { return field{names: names} }

// unsupportedUnless lists options that are refused unless their value switches them off.
func unsupportedUnless(names string, off func(value) bool) field {
	return field{names, func(v value) {
		if !off(v) {
			v.refuse()
		}
	}}
}

func (v value) refuse() { v.problem("option %q is not supported by this version of weir", v.key) }

// isOff matches false, an empty list, and a block that holds nothing else.
func isOff(v value) bool {
	switch raw := v.raw.(type) {
	case bool:
		return !raw
	case []any:
		return len(raw) == 0
	case map[string]any:
		pairs, _ := v.entries("a block")
		for _, pair := range pairs {
			if !isOff(pair) {
				return false
			}
		}
		return true
	}
	return false
}

// offWhen matches false, and a block whose entry of that key has the value.
func offWhen(key string, off any) func(value) bool {
	return func(v value) bool {
		entry := v.entry(key)
		if text, ok := entry.(string); ok {
			entry = strings.ToLower(text)
		}
		return v.raw == false || entry == off
	}
}

// hasPortZero matches the block of a listener that names 0, and only 0, as its port.
func hasPortZero(v value) bool {
	named := false
	for _, key := range []string{"port", "listen"} {
		entry := v.entry(key)
		address, _ := entry.(string)
		switch {
		case entry == nil:
		case entry == int64(0), strings.HasSuffix(address, ":0"):
			named = true
		default:
			return false
		}
	}
	return named
}

// entry returns the value of a key in a block; nil if there is none, or v is no block.
func (v value) entry(key string) any {
	if _, block := v.raw.(map[string]any); !block {
		return nil
	}
	pairs, _ := v.entries("a block")
	for _, pair := range pairs {
		if strings.EqualFold(pair.key, key) {
			return pair.raw
		}
	}
	return nil
}

// ignored lists options that are accepted with a notice, which gives the reason. check validates their value.
func ignored(names, why string, check func(value)) field {
	return field{names, func(v value) {
		check(v)
		v.ignore(why)
	}}
}

// ignoredIfOn lists switches that are accepted, with a notice unless they are off.
func ignoredIfOn(names, why string) field {
	return field{names, func(v value) {
		if !isOff(v) && v.raw != int64(0) {
			v.ignore(why)
		}
	}}
}

func (v value) ignore(why string) { v.advise("option %q has no effect in weir: %s", v.key, why) }

// Checks of ignored options.

func anyValue(value)      {}
func anyNumber(v value)   { v.number(math.MinInt64, math.MaxInt64) }
func anySwitch(v value)   { v.boolean(new(bool)) }
func anySize(v value)     { v.size(new(int64)) }
func anyDuration(v value) { v.duration(new(int64)) }
func anyTexts(v value)    { v.texts() }
