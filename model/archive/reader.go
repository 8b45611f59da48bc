package archive

import (
	"bytes"
	"fmt"
	"strings"
)

// BatchBytesMax is about how many bytes of messages one Read returns; a larger message comes alone.
const BatchBytesMax = 1 << 20

// Batch is a part of an archive.
type Batch struct {
	// State is the state of the stream; it comes once, before everything else.
	State *State
	// Consumers are further consumers.
	Consumers []Consumer
	// Messages are further messages, ascending. They are valid until the next Read.
	Messages []Message
	// Deleted are sequences of messages that came before and are not part of the stream.
	Deleted []uint64
	// More is set if another Read can make progress without a Feed.
	More  bool
	bytes int
}

// Size returns how many bytes the batch took in the archive, uncompressed.
func (b *Batch) Size() int { return b.bytes }

// Reader parses an archive incrementally. The zero value is ready to use. It buffers the unread input, plus one frame or message.
type Reader struct {
	packed []byte // unread input
	plain  []byte // decompressed data; parsed up to at
	at     int
	opened bool // the first frame was read
	form   form // nil before it is known
	ended  bool // everything was read
}

// form parses the decompressed content of one archive format.
type form interface {
	// take parses the entry at the start of data into b and returns its length, or 0 if it is incomplete.
	take(data []byte, b *Batch) (int, error)
	// done reports whether the archive is complete.
	done() bool
}

// Feed adds the next bytes of the archive. They are copied.
func (r *Reader) Feed(data []byte) { r.packed = append(r.packed, data...) }

// Waiting is the number of bytes that were fed and not read.
func (r *Reader) Waiting() int { return len(r.packed) }

// Read parses about BatchBytesMax of the input, which takes a few milliseconds at most. After an error, which is ErrMalformed, the reader
// is unusable.
func (r *Reader) Read() (Batch, error) {
	var b Batch
	if r.at > 0 {
		r.plain, r.at = append(r.plain[:0], r.plain[r.at:]...), 0
	}
	for b.bytes < BatchBytesMax && !r.ended {
		n, err := r.takePart(&b)
		if err != nil {
			return b, err
		}
		if r.at += n; n > 0 {
			continue
		}
		// Messages of the batch alias plain. Appending to it leaves their bytes alone.
		before := len(r.packed)
		if err := r.open(); err != nil {
			return b, err
		}
		if len(r.packed) == before {
			return b, nil
		}
	}
	b.More = !r.ended
	return b, nil
}

// Complete returns an error unless the archive has been read to its end.
func (r *Reader) Complete() error {
	switch {
	case r.ended:
		return nil
	case r.form == nil && len(r.plain) == 0:
		return fmt.Errorf("%w: it is empty", ErrMalformed)
	}
	return fmt.Errorf("%w: it is cut off", ErrMalformed)
}

// open decompresses the next frame into plain.
func (r *Reader) open() error {
	plain, n, err := takeFrame(r.plain, r.packed, !r.opened)
	if err != nil {
		return err
	}
	if n > 0 {
		r.opened = true
		r.packed = r.packed[n:]
	}
	r.plain = plain
	return nil
}

func (r *Reader) takePart(b *Batch) (int, error) {
	data := r.plain[r.at:]
	if r.form == nil {
		if len(data) < len(Magic) {
			return 0, nil
		}
		if string(data[:len(Magic)]) != Magic {
			return 0, fmt.Errorf("%w: it holds no stream of a known form", ErrMalformed)
		}
		r.form = new(entries)
		return len(Magic), nil
	}
	n, err := r.form.take(data, b)
	r.ended = err == nil && r.form.done()
	return n, err
}

// entries parses the format that starts with Magic.
type entries struct {
	state     *State
	consumers int    // number read so far
	last      uint64 // sequence of the last message
	complete  bool
}

func (e *entries) done() bool { return e.complete }

func (e *entries) take(data []byte, b *Batch) (int, error) {
	head, n, err := parseHead(data)
	if n == 0 || err != nil || uint64(len(data)-n) < head.size() {
		return 0, err
	}
	name, body := data[n:n+int(head.name)], data[n+int(head.name):n+int(head.size())]
	n += int(head.size())
	switch {
	case len(body) > MessageBytesMax && bytes.Count(body, []byte(",")) >= documentMembersMax:
		return 0, fmt.Errorf("%w: a document has more than %d members", ErrMalformed, documentMembersMax)
	case e.state == nil:
		if string(name) != stateName {
			return 0, fmt.Errorf("%w: the state of the stream is missing", ErrMalformed)
		}
		e.state, err = parseState(body, head.time)
		b.State = e.state
	case e.consumers < e.state.Consumers:
		consumer, ok := strings.CutPrefix(string(name), consumerPrefix)
		if !ok {
			return 0, fmt.Errorf("%w: it has %d consumers and not %d", ErrMalformed, e.consumers, e.state.Consumers)
		}
		e.consumers++
		var c Consumer
		c, err = parseConsumer(consumer, body, head.time)
		b.Consumers = append(b.Consumers, c)
	case head == entryHead{}:
		e.complete = true
	default:
		err = e.takeMessage(&head, b, Message{Subject: name, Header: body[:head.header], Payload: body[head.header:]})
	}
	b.bytes += n
	return n, err
}

func (e *entries) takeMessage(head *entryHead, b *Batch, m Message) error {
	// The state's last sequence is no limit: a tool that edits an archive writes the state before it knows which messages it keeps.
	if head.seq <= e.last || head.seq < e.state.FirstSeq {
		return fmt.Errorf("%w: message %d follows %d in a stream that begins at %d", ErrMalformed, head.seq, e.last, e.state.FirstSeq)
	}
	m.Seq, m.Time = head.seq, head.time
	e.last = head.seq
	b.Messages = append(b.Messages, m)
	return nil
}
