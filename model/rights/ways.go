package rights

import (
	"slices"

	"weir/model/header"
	"weir/spec/assert"
)

// Way is a way on which a message moves on from where it was published. Each is a column of the table of fields.
type Way uint8

// The ways, in the order of the table's columns.
const (
	// ServiceImport takes a request into the exporting account.
	ServiceImport Way = iota
	// StreamImport takes a message into the importing account.
	StreamImport
	// Response takes the response to a service import back into the requester's account.
	Response
	// Republish takes what a stream republishes, delivers or returns for a direct get into a stream that captures it.
	Republish
	// Post takes the message of a NATS client to the MQTT sessions.
	Post
	// FromMQTT takes the message of an MQTT client, whose user properties become header fields, into its account.
	FromMQTT
	// Link takes a message over a leaf connection.
	Link
	// LinkDelivery takes a consumer's delivery over a leaf connection whose user has permissions.
	LinkDelivery

	wayCount
)

// fate is what happens to a header field on a way. The zero value marks a cell that has not been filled in.
type fate uint8

const (
	// keep passes the field on as it is.
	keep fate = iota + 1
	// strip removes the field, and refuse rejects its message.
	strip
	refuse
	// stripIf and refuseIf do so if the sender lacks the right that the field needs.
	stripIf
	refuseIf
	// replace gives the field a value of the server's wherever a receiver would act on the sender's.
	replace
)

// fates is a row of the table.
type fates [wayCount]fate

// selection is the fields that have one fate on one way.
type selection struct {
	// names has no field that prefixes select too.
	names, prefixes []string
}

// selectFields returns the fields that have a fate, for each way.
func selectFields(f fate) (selected [wayCount]selection) {
	for way := range wayCount {
		s := &selected[way]
		for _, family := range families {
			if family.fates[way] == f {
				s.prefixes = append(s.prefixes, family.prefix)
			}
		}
		for _, row := range fields {
			for _, name := range row.names {
				if row.fates[way] == f && !s.has([]byte(name)) {
					s.names = append(s.names, name)
				}
			}
		}
	}
	return selected
}

func (s *selection) has(name []byte) bool {
	return slices.ContainsFunc(s.names, func(n string) bool { return string(name) == n }) ||
		slices.ContainsFunc(s.prefixes, func(p string) bool { return len(name) >= len(p) && string(name[:len(p)]) == p })
}

var stripped, refused, strippedIfDenied = selectFields(strip), selectFields(refuse), selectFields(stripIf)

// Strips reports whether the way removes a field from every message.
func (w Way) Strips(name []byte) bool { return stripped[w].has(name) }

// Strip returns a header without the fields that the way removes from every message, in the spelling that servers act on. The result is as
// that of header.Delete.
func (w Way) Strip(hdr []byte) []byte {
	for _, prefix := range stripped[w].prefixes {
		hdr = header.DeletePrefix(hdr, prefix)
	}
	for _, name := range stripped[w].names {
		hdr = header.Delete(hdr, name)
	}
	return hdr
}

// StripForClients is Strip for fields that clients trust, so it removes every spelling that a library accepts; see header.Without. The way
// must strip no family of fields.
func (w Way) StripForClients(hdr []byte) []byte {
	assert.True(len(stripped[w].prefixes) == 0, "only whole names are stripped in every spelling", uint64(w))
	return header.Without(hdr, stripped[w].names...)
}

// Refused returns the name of the first field for which the way refuses a message of any sender, or nil. The result aliases hdr.
func (w Way) Refused(hdr []byte) []byte {
	for name := range header.Fields(hdr) {
		if refused[w].has(name) {
			return name
		}
	}
	return nil
}

// WithoutNeeds returns the header with which a message goes on whose sender does not meet one of the needs that AppendNeeds finds.
func (w Way) WithoutNeeds(hdr []byte) []byte { return header.Without(hdr, needing[w]...) }

// needing has the fields that WithoutNeeds removes. The right to an answer does not concern a stream, and is checked separately.
var needing = func() (names [wayCount][]string) {
	for way := range wayCount {
		for _, row := range fields {
			if row.fates[way] == stripIf && row.right != Answer {
				names[way] = append(names[way], row.names...)
			}
		}
	}
	return names
}()

// WithoutAnswer returns the header with which a message goes on whose sender may not have an answer sent to the subject in a field.
func (w Way) WithoutAnswer(hdr []byte, name string) []byte {
	if !slices.Contains(strippedIfDenied[w].names, name) {
		return hdr
	}
	return header.Delete(hdr, name)
}

// NamesInputs reports whether a header has a field that names deliveries. Such a name has a meaning only within the sender's account.
func NamesInputs(hdr []byte) bool {
	return slices.ContainsFunc(namingInputs, func(name string) bool { return header.Has(hdr, name) })
}

var namingInputs = func() (names []string) {
	for _, row := range fields {
		if row.right == Ack {
			names = append(names, row.names...)
		}
	}
	return names
}()
