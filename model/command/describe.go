package command

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode"
)

// Describe identifies a command in a log message by its position in the batch, its kind and its target. It reveals no subjects or
// payloads.
func (c *Command) Describe(ordinal int32) string {
	text := fmt.Sprintf("command %d, %s", ordinal+1, c.Kind)
	switch {
	case c.Kind == 0:
		return "outside of its commands"
	case c.Consumer != 0:
		return fmt.Sprintf("%s of consumer %d", text, c.Consumer)
	case c.Target() != "":
		return fmt.Sprintf("%s %q", text, c.Target())
	}
	return text
}

// Target returns the name of the stream, consumer or source that the command names, or "".
func (c *Command) Target() string {
	switch a := c.Args.(type) {
	case PutConsumerArgs:
		return a.Name
	case DeleteConsumerArgs:
		return a.Name
	case SeekConsumerArgs:
		return a.Name
	case RestoreConsumerArgs:
		return a.Name
	case CreateStreamArgs:
		return a.Name
	case UpdateStreamArgs:
		return a.Name
	case PlaceStreamArgs:
		return a.Name
	case DeleteStreamArgs:
		return a.Name
	case FollowSourceArgs:
		return a.Source
	}
	return string(c.Origin.Source)
}

// Seq returns the sequence of the message that the command names, or 0.
func (c *Command) Seq() uint64 {
	if a, ok := c.Args.(DeleteMsgArgs); ok {
		return a.Seq
	}
	return max(c.StreamSeq, c.Origin.Seq)
}

// valueBytesMax bounds how much of one field String prints.
const valueBytesMax = 120

// String returns the kind followed by the fields that are set, for example `purge filter="a.*" keep=3`. Headers and payloads appear
// only as sizes.
func (c *Command) String() string {
	return string(appendFields([]byte(c.Kind.String()), reflect.ValueOf(*c)))
}

// appendFields uses reflection so that no new field can be forgotten.
func appendFields(dst []byte, parent reflect.Value) []byte {
	for i := range parent.NumField() {
		name, v := snakeCase(parent.Type().Field(i).Name), parent.Field(i)
		switch kind := v.Kind(); {
		case name == "kind", v.IsZero(), kind == reflect.Slice && v.Len() == 0:
		case kind == reflect.Interface:
			dst = appendFields(dst, v.Elem())
		case kind == reflect.Struct:
			dst = appendFields(dst, v)
		case name == "header", name == "payload", name == "members", name == "progress":
			dst = fmt.Appendf(dst, " %s=%dB", name, v.Len())
		case kind == reflect.Slice, kind == reflect.String:
			dst = fmt.Appendf(dst, " %s=%s", name, quote(fmt.Sprintf("%s", v)))
		default:
			dst = fmt.Appendf(dst, " %s=%v", name, v)
		}
	}
	return dst
}

// quote shortens and quotes a value. JSON gets backquotes, which keep it legible.
func quote(s string) string {
	if len(s) > valueBytesMax {
		s = s[:valueBytesMax] + "..."
	}
	if strings.Contains(s, `"`) {
		return fmt.Sprintf("%#q", s)
	}
	return strconv.Quote(s)
}

func snakeCase(name string) string {
	var b strings.Builder
	for i, r := range name {
		if i > 0 && unicode.IsUpper(r) && unicode.IsLower(rune(name[i-1])) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
