package once

import (
	"bytes"
	"strconv"

	"weir/model/fields"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream/internal/digest"
	"weir/model/subject"
)

const (
	// WriteInputsMax bounds the fields of one publish or one atomic batch.
	WriteInputsMax = 1024
	// LabelBytesMax bounds a label.
	LabelBytesMax = 64
	// nameBytesMax bounds the name of a stream or a consumer, as on nats-server. The name of an account is cut to that length.
	nameBytesMax = 255
	// readerBytesMax bounds the result of appendName.
	readerBytesMax = 3*(2+nameBytesMax) + LabelBytesMax
)

// Write collects the inputs that a publish or an atomic batch names. The zero value is empty. It can be used again after Reset, and then
// allocates nothing while the inputs are of the same consumer.
type Write struct {
	claims []claim
	// names holds the names of the readers of claims.
	names []byte
	// invalid says why the write is malformed, or is "".
	invalid string
	acks    jsapi.AckParser
}

// claim is one header field. Several claims can name the same input.
type claim struct {
	row row
	// The name of the reader is Write.names[from:to].
	from, to int
	// repeats is set by Check if the input has had its effect on the subject of this claim's message.
	repeats bool
}

func (w *Write) name(c *claim) []byte { return w.names[c.from:c.to] }

// Reset empties the write.
func (w *Write) Reset() { w.claims, w.names, w.invalid = w.claims[:0], w.names[:0], "" }

// Add adds the inputs in the header of a message that was published to a subject.
func (w *Write) Add(to, hdr []byte) {
	account, subjectHash := senderAccount(hdr), SubjectHash(to)
	for name, value := range header.Fields(hdr) {
		if string(name) == header.Once && w.invalid == "" {
			w.invalid = w.add(value, account, subjectHash)
		}
	}
}

// add adds the input in the value of one field, or says why it cannot.
func (w *Write) add(value, account []byte, subjectHash uint32) (invalid string) {
	reply, label := header.CutOnce(value)
	ack, ok := w.acks.Parse(reply)
	switch {
	case !ok || !isLiteral(reply) || len(ack.Stream) > nameBytesMax || len(ack.Consumer) > nameBytesMax:
		return "its value must be the reply subject of a consumer's delivery, optionally followed by a blank and a label"
	case bytes.HasPrefix(label, []byte("$JS.ACK.")):
		return "a label may not be a reply subject; repeat the header to name several inputs"
	case len(label) > LabelBytesMax:
		return "a label may have at most " + strconv.Itoa(LabelBytesMax) + " bytes"
	case len(w.claims) == WriteInputsMax:
		return "a write may name at most " + strconv.Itoa(WriteInputsMax) + " inputs"
	}

	from := len(w.names)
	w.names = appendName(w.names, account, &ack, label)
	input := row{colTime: uint64(ack.TimeNanos), colSeq: ack.StreamSeq, colSubject: uint64(subjectHash)}
	w.claims = append(w.claims, claim{row: input, from: from, to: len(w.names)})
	return ""
}

// isLiteral is subject.ValidLiteral for an ack subject, which has no empty token. It is faster for the usual one.
func isLiteral(ack []byte) bool {
	for _, b := range ack {
		if b <= ' ' || b == '*' || b == '>' {
			return subject.ValidLiteral(ack)
		}
	}
	return true
}

// appendName appends the name of a reader. It leaves out the domain and the account hash of the ack subject, so that an input stays the
// same when its server changes to the longer form of ack subjects.
func appendName(dst, account []byte, ack *jsapi.AckReply, label []byte) []byte {
	dst = fields.AppendText(fields.AppendText(fields.AppendBytes(dst, account), ack.Stream), ack.Consumer)
	return append(dst, label...)
}

// senderAccount returns the account from which an import has brought a message, as it is spelled in JSON, or nil. Each account has its own
// readers, so that none can make the stream skip or refuse the writes of another.
func senderAccount(hdr []byte) []byte {
	// No string can contain this text, because JSON escapes the quotes in strings.
	_, rest, found := bytes.Cut(header.Get(hdr, header.RequestInfo), []byte(`"acc":"`))
	if !found {
		return nil
	}
	end := 0
	for ; end < len(rest) && rest[end] != '"'; end++ {
		if rest[end] == '\\' {
			end++
		}
	}
	return rest[:min(end, len(rest), nameBytesMax)]
}

// SubjectHash returns what the table remembers of the subject of a write. Of the subject of a key, it leaves out the name of the bucket,
// which a restore can change.
func SubjectHash(to []byte) uint32 {
	if rest, isKey := bytes.CutPrefix(to, []byte("$KV.")); isKey {
		_, to, _ = bytes.Cut(rest, []byte("."))
	}
	return uint32(digest.Text(to))
}

// repeatsEveryDone reports whether each remembered input has a claim that repeats its write. An atomic batch may name one input in
// messages on several subjects, of which the table keeps the first, and its repetition may have these messages in another order.
func (w *Write) repeatsEveryDone(t *Table) bool {
	type input struct {
		reader    string
		time, seq uint64
	}
	inputOf := func(c *claim) input { return input{string(w.name(c)), c.row[colTime], c.row[colSeq]} }

	repeated := map[input]bool{}
	for i := range w.claims {
		if c := &w.claims[i]; c.repeats {
			repeated[inputOf(c)] = true
		}
	}
	for i := range w.claims {
		c := &w.claims[i]
		if r := t.byName[string(w.name(c))]; r != nil && !repeated[inputOf(c)] {
			if _, done := r.find(&c.row); done {
				return false
			}
		}
	}
	return true
}

// newReaders counts the distinct readers of the write that the table does not have.
func (w *Write) newReaders(t *Table) int {
	names := map[string]bool{}
	for i := range w.claims {
		if name := w.name(&w.claims[i]); t.byName[string(name)] == nil {
			names[string(name)] = true
		}
	}
	return len(names)
}
