package readrules

import (
	"bytes"
	"encoding/hex"
	"iter"
	"slices"
	"strings"

	"weir/model/header"
	"weir/model/subject"
)

// SubscriberField is the name of the header fields with the rules of users without check_reads. A request has the fields of each user on
// its way, the client's first.
//
// A user's first field is a summary, which is all that release 0.13.0 reads. If the summary does not say everything, a second field follows
// with the whole rules, and takes the summary's place. Its value is "=" and a list of entries, of which the grants begin with "&":
//
//	Weir-Subscriber: +$KV.cfg.alice.>
//	Weir-Subscriber: =+$KV.cfg.alice.> &KV_cfg.$KV.cfg.shared.>
//
// The second field has the same name because that release removes all fields of this name from a restricted client's request, but would
// pass on a forged field of any other.
const SubscriberField = "Weir-Subscriber"

// UsersMax bounds the users whose rules one request may have. They are its client and the logins of the leaf links that it has crossed.
const UsersMax = 64

// wholeMark begins the value of a field that has the whole rules.
const wholeMark = "="

// A note is an entry that says more about the user. It has a kind, and patterns in hexadecimal. Earlier releases refuse an entry of a new
// form, so a note looks to them like a merged entry of one token, which allows nothing and mentions no ordinary stream.
const (
	notePrefix = "?$WEIR:"
	// clientNote marks the rules of a client, and has its entries for inboxes.
	clientNote = "client"
	// inboxesNote has the argument of LimitInboxes.
	inboxesNote = "inboxes"
)

func note(kind string, patterns []string) string {
	return notePrefix + kind + ":" + hex.EncodeToString([]byte(strings.Join(patterns, " ")))
}

func isNote(entry string) bool { return strings.HasPrefix(entry, notePrefix) }

func parseNote(entry string) (kind string, patterns []string, valid bool) {
	kind, encoded, _ := strings.Cut(entry[len(notePrefix):], ":")
	list, err := hex.DecodeString(encoded)
	if len(list) > 0 {
		patterns = strings.Split(string(list), " ")
	}
	return kind, patterns, err == nil && !slices.ContainsFunc(patterns, func(pattern string) bool { return !subject.Valid(pattern) })
}

// AppendTo returns a copy of a header, which may be empty, with the user's fields at its end.
func (s *Subscriber) AppendTo(hdr []byte) []byte {
	hdr = header.Append(hdr, SubscriberField, s.summary)
	if s.whole != "" {
		hdr = header.Append(hdr, SubscriberField, s.whole)
	}
	return hdr
}

// unrestricting are whole rules that allow everything.
const unrestricting = wholeMark + "+>"

// AllowsAnywhere reports whether the rules are longer than their summary, and let the user read all that a pattern selects in any stream.
// That takes an allowed entry for the pattern, and no denied entry at all, because a transform can give a denied subject any name.
func (s *Subscriber) AllowsAnywhere(pattern []byte) bool {
	return s.whole != "" && len(s.namedDeny)+len(s.genericDeny) == 0 && subject.Valid(pattern) && s.namedAllow.contain(string(pattern))
}

// AppendAllowingTo is AppendTo for a request that reads only what AllowsAnywhere accepts. It leaves out the whole rules, which can be large.
func (s *Subscriber) AppendAllowingTo(hdr []byte) []byte {
	return header.Append(header.Append(hdr, SubscriberField, s.summary), SubscriberField, unrestricting)
}

// SubscriberValues yields, for each user whose rules a header has, the value that counts. The values alias the header.
func SubscriberValues(hdr []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var last []byte
		for name, value := range header.Fields(hdr) {
			if string(name) != SubscriberField {
				continue
			}
			if !isWhole(value) && last != nil && !yield(last) {
				return
			}
			last = value
		}
		if last != nil {
			yield(last)
		}
	}
}

func isWhole(value []byte) bool { return bytes.HasPrefix(value, []byte(wholeMark)) }

// OnlySummaries returns a header without the whole rules of its users, for a link that could not carry them. The request may then be
// refused although the rules allow it. A header without such fields is returned as it is.
func OnlySummaries(hdr []byte) []byte {
	if !bytes.Contains(hdr, []byte(SubscriberField+": "+wholeMark)) {
		return hdr
	}
	short := header.Delete(hdr, SubscriberField)
	for name, value := range header.Fields(hdr) {
		if string(name) == SubscriberField && !isWhole(value) {
			short = header.Append(short, SubscriberField, string(value))
		}
	}
	return short
}
