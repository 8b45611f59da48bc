// Package counter implements counter streams (ADR-49). The increment of a message (Nats-Incr) is added to the last total of its
// subject, and the new total becomes the message's payload.
//
// The state machine cannot read stored payloads, so it keeps the total of every message in a Table. If the last message of a
// subject is deleted, the counter continues from the previous one. Totals are derived from the stored messages alone, so mirrors and
// restored streams have them too.
package counter

import (
	"encoding/json"
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"weir/model/header"
	"weir/model/jsapi"
)

// DigitsMax bounds the digits of a total and of an increment, because every update costs time and space for all of them.
const DigitsMax = 4096

// Value is the state of a counter after one message.
type Value struct {
	// Total is a decimal number. It is empty if the message's payload held none, which breaks the counter.
	Total string
	// Sources is the Nats-Counter-Sources header, or empty.
	Sources string
}

// Zero returns the value of a counter that has no messages.
func Zero() Value { return Value{Total: "0"} }

// ValueOf returns the value that a stored message represents.
func ValueOf(hdr, payload []byte) Value {
	total, ok := parseTotal(payload)
	if !ok {
		return Value{}
	}
	return Value{Total: total.String(), Sources: string(header.Get(hdr, header.CounterSources))}
}

// Payload returns the payload of a message with this value.
func (v Value) Payload() []byte { return fmt.Appendf(nil, `{"val":"%s"}`, v.Total) }

func parseTotal(payload []byte) (*big.Int, bool) {
	var value struct {
		Total string `json:"val"`
	}
	if json.Unmarshal(payload, &value) != nil || len(value.Total) > DigitsMax+1 {
		return nil, false
	}
	return new(big.Int).SetString(value.Total, 10)
}

// Update is a message that changes a counter.
type Update struct {
	Subject, Header, Payload []byte
	// Incr is the Nats-Incr header.
	Incr []byte
	// Source is the Nats-Stream-Source header of a message that is copied from another counter stream.
	Source []byte
	// Era is that of the origin of such a message.
	Era Era
}

// Era numbers the origins of one name that have each counted from zero; see package source. A counter keeps a total for each era from
// Oldest on. That of era 0 is under the origin's name in Nats-Counter-Sources, and that of era 2 of ORDERS under "ORDERS.2".
type Era struct {
	Current, Oldest uint64
	// Relayed is set if the origin is no counter, and has copied the total from one.
	Relayed bool
}

// key returns the name under which the totals of an era of a stream are kept. No stream has a dot in its name.
func key(stream string, era uint64) string {
	if era == 0 {
		return stream
	}
	return stream + "." + strconv.FormatUint(era, 10)
}

// Add returns the value after an update, and the header with which the message is stored.
func (v Value) Add(u *Update) (Value, []byte, *jsapi.Error) {
	// Parsing takes quadratic time, so an oversized increment is cut here and rejected below.
	incr, ok := new(big.Int).SetString(string(u.Incr[:min(len(u.Incr), DigitsMax+1)]), 10)
	if !ok {
		return Value{}, nil, jsapi.CodeMessageIncrInvalid.Err()
	}
	// A restored archive can hold anything, including the JSON value null, which leaves a nil map.
	total, ok := new(big.Int).SetString(v.Total, 10)
	sources := sourceTotals{}
	if !ok || v.Sources != "" && json.Unmarshal([]byte(v.Sources), &sources) != nil || sources == nil {
		return Value{}, nil, jsapi.CodeMessageCounterBroken.Err()
	}
	hdr := header.Delete(u.Header, header.CounterSources)
	if len(u.Source) > 0 {
		// The source may have dropped messages, so the change of its total counts, not the increment of this message.
		if incr, ok = sources.merge(u); !ok {
			return Value{}, nil, jsapi.CodeMessageCounterBroken.Err()
		}
		hdr = header.Set(hdr, header.Incr, incr.String())
	}
	if len(sources) > 0 {
		text := jsapi.AppendJSON(nil, sources)
		hdr = header.Set(hdr, header.CounterSources, string(text))
	}
	text := total.Add(total, incr).String()
	if len(text) > DigitsMax || len(u.Incr) > DigitsMax {
		return Value{}, nil, jsapi.CodeStreamMessageExceedsMaximum.Err()
	}
	return Value{Total: text, Sources: string(header.Get(hdr, header.CounterSources))}, hdr, nil
}

// sourceTotals holds the last total of each source of a counter, by stream and subject.
type sourceTotals map[string]map[string]string

// merge records the total of a source and returns the difference from its previous total.
func (s sourceTotals) merge(u *Update) (*big.Int, bool) {
	total, ok := parseTotal(u.Payload)
	if !ok {
		return nil, false
	}
	// <stream> <sequence> <filter> <transform> <original subject>
	origin := strings.Split(string(u.Source), " ")
	stream, subject := key(origin[0], u.Era.Current), string(u.Subject)
	if len(origin) >= 5 {
		subject = origin[4]
	}
	if s[stream] == nil {
		s[stream] = map[string]string{}
	}
	if len(origin) >= 5 && strings.Contains(origin[3], header.SourceSpace) {
		// Earlier versions left the spaces in a transform, and so kept the total under its second word. It must not be added again.
		word := strings.Split(origin[3], header.SourceSpace)[1]
		if kept, ok := s[stream][word]; ok && s[stream][subject] == "" {
			delete(s[stream], word)
			s[stream][subject] = kept
		}
	}
	before, ok := new(big.Int).SetString(s[stream][subject], 10)
	if !ok {
		before = new(big.Int) // a new source, or an invalid total from an archive
	}
	s[stream][subject] = total.String()
	if u.Era.Current > 0 {
		before.Add(before, s.dropEras(origin[0], subject, u))
	}
	return before.Sub(total, before), true
}

// dropEras forgets the totals that other eras of a stream need no longer keep for a subject. It returns the sum of those that the total of
// the update includes. The others stay in the counter for good.
func (s sourceTotals) dropEras(stream, subject string, u *Update) *big.Int {
	// An origin with sources of its own copies them again when it is created anew, so it does not count from zero.
	includesAll := u.Era.Relayed || header.Has(u.Header, header.CounterSources)

	included := new(big.Int)
	for name, totals := range s { // order-free: a sum
		of, number, _ := strings.Cut(name, ".")
		era, _ := strconv.ParseUint(number, 10, 64) // 0 without a number
		if of != stream || era == u.Era.Current || era >= u.Era.Oldest && !includesAll {
			continue
		}
		if total, ok := new(big.Int).SetString(totals[subject], 10); ok && includesAll {
			included.Add(included, total)
		}
		delete(totals, subject)
		if len(totals) == 0 {
			delete(s, name)
		}
	}
	return included
}
