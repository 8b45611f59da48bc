// Package msgtrace records the path of a message through one server, in the format of NATS message tracing (ADR-41).
//
// A publisher requests a trace with the Nats-Trace-Dest header, or with a sampled W3C traceparent header if its account has a trace
// destination. Every server that handles the message publishes one report to the destination. With Nats-Trace-Only the message is
// routed but neither delivered nor stored.
//
// The package only parses and records. Callers check permissions, route the message and publish the report.
package msgtrace

import (
	"bytes"
	"strconv"

	"weir/model/header"
	"weir/model/subject"
)

// disabled is the Nats-Trace-Dest value that stops other servers from tracing a message. It is not a valid subject.
const disabled = "trace disabled"

// destBytesMax bounds a destination, which has to fit into a protocol control line.
const destBytesMax = 1024

// Sampling configures the tracing of an account's messages that carry a traceparent header. The zero value traces none.
type Sampling struct {
	// Dest is the subject that receives the reports.
	Dest string
	// Percent is the share of those messages that is traced, from 1 to 100.
	Percent int
}

// Request is the tracing that a message's headers ask for.
type Request struct {
	// Dest is the subject that receives the reports; empty if the message is not traced.
	Dest string
	// Only forbids delivery. It also holds if the destination was invalid and Dest is therefore empty.
	Only bool
	// External reports that the request is a traceparent header and Dest is the account's.
	External bool
	// Suppress reports that the message is not traced although another server might trace it. The caller applies Disable.
	Suppress bool
}

// IsZero reports whether the message needs no attention.
func (r Request) IsZero() bool { return r == Request{} }

// destLine begins the field, wherever it is in the block.
var destLine = []byte("\n" + header.TraceDest + ":")

// HasDest reports whether a header block may contain Nats-Trace-Dest. It is the only work that tracing adds for other messages.
func HasDest(hdr []byte) bool { return bytes.Contains(hdr, destLine) }

// Parse returns the request in a header block. accountDest is Sampling.Dest of the message's account.
func Parse(hdr []byte, accountDest string) Request {
	if accountDest == "" && !HasDest(hdr) {
		return Request{}
	}
	// Of several destinations, another server might pick one whose permission was not checked.
	dest, repeated := first(hdr, header.TraceDest), bytes.Count(hdr, destLine) > 1
	switch {
	case string(dest) == disabled && !repeated:
		return Request{}
	case dest == nil && accountDest != "" && sampledParent(hdr):
		return Request{Dest: accountDest, External: true}
	case dest == nil:
		return Request{}
	}
	only := first(hdr, header.TraceOnly)
	r := Request{Only: string(only) == "1" || header.EqualFold(only, "true") || header.EqualFold(only, "on")}
	// Old servers name another account for the report, which a publisher must not be able to choose.
	r.Suppress = repeated || !validDest(dest) || first(hdr, header.TraceOriginAccount) != nil
	if !r.Suppress {
		r.Dest = string(dest)
	}
	return r
}

func validDest(dest []byte) bool {
	return len(dest) <= destBytesMax && subject.ValidLiteral(dest) && !bytes.ContainsFunc(dest, func(r rune) bool { return r <= ' ' })
}

// first returns the first non-empty value of a field without surrounding blanks, or nil.
func first(hdr []byte, field string) []byte {
	for name, value := range header.Fields(hdr) {
		if value = bytes.Trim(value, " \t"); string(name) == field && len(value) > 0 {
			return value
		}
	}
	return nil
}

// sampledParent reports whether a traceparent field, version-trace-parent-flags, has the sampled flag.
func sampledParent(hdr []byte) bool {
	for name, value := range header.Fields(hdr) {
		if !header.EqualFold(name, "traceparent") || bytes.Count(value, []byte("-")) != 3 {
			continue
		}
		text := bytes.TrimSpace(value[bytes.LastIndexByte(value, '-')+1:])
		if flags, err := strconv.ParseUint(string(text), 16, 8); err == nil && len(text) == 2 && flags&1 != 0 {
			return true
		}
	}
	return false
}

// Disable returns a copy of a header block that no server traces.
func Disable(hdr []byte) []byte { return header.Set(hdr, header.TraceDest, disabled) }
