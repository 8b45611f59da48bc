package msgstore

import (
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/zstd"

	"weir/spec/assert"
)

// runBytesMax bounds the messages of a run before compression, unless there is only one. A read decompresses a whole run.
const runBytesMax = 64 << 10

// decodeSlackBytes is spare room behind a run that lets the decoder copy in whole words.
const decodeSlackBytes = 16

// codecCallers is how many runs can be compressed, and how many decompressed, at a time.
const codecCallers = 4

// The codec keeps nothing from one call to the next but buffers, and starts no goroutine.
var (
	runEncoder = newRunEncoder()
	runDecoder = mustCodec(zstd.NewReader(nil, zstd.WithDecoderConcurrency(codecCallers), zstd.WithDecodeAllCapLimit(true)))
)

func newRunEncoder() *zstd.Encoder {
	encoder := mustCodec(zstd.NewWriter(nil,
		zstd.WithEncoderConcurrency(codecCallers), zstd.WithEncoderCRC(false),
		zstd.WithWindowSize(2*runBytesMax), zstd.WithLowerEncoderMem(true)))
	// The first call makes a channel. If that happened in a bubble of testing/synctest, no other server of the process could use it.
	encoder.EncodeAll([]byte{0}, nil)
	return encoder
}

func mustCodec[T any](codec T, err error) T {
	assert.True(err == nil, "the options of the codec are valid")
	return codec
}

// runWriter collects the messages of one run.
type runWriter struct {
	count       int
	first, last uint64
	time        int64 // of the last message
	heads, body []byte
	plain       []byte // scratch space
}

func (w *runWriter) bytes() int { return len(w.heads) + len(w.body) }

func (w *runWriter) add(m *stored) {
	if w.count == 0 {
		w.first = m.Seq
		w.last = m.Seq
		w.time = 0
	}
	length := uint64(len(m.Payload)) << 1
	if m.compressed {
		length |= 1
	}
	w.heads = binary.AppendUvarint(w.heads, m.Seq-w.last)
	w.heads = binary.AppendUvarint(w.heads, uint64(m.Time-w.time))
	w.heads = binary.AppendUvarint(w.heads, uint64(len(m.Subject)))
	w.heads = binary.AppendUvarint(w.heads, uint64(len(m.Header)))
	w.heads = binary.AppendUvarint(w.heads, length)
	w.body = append(w.body, m.Subject...)
	w.body = append(w.body, m.Header...)
	w.body = append(w.body, m.Payload...)
	w.count++
	w.last = m.Seq
	w.time = m.Time
}

// appendRun appends the run as it lies in a block, and begins the next.
func (w *runWriter) appendRun(dst []byte, l layout) []byte {
	w.plain = appendNumbers(w.plain[:0], len(w.heads))
	w.plain = append(w.plain, w.heads...)
	w.plain = append(w.plain, w.body...)
	at := len(dst)
	dst = l.begin(dst, &Msg{Seq: w.first}, 0, flagRun)
	dst = binary.AppendUvarint(dst, uint64(len(w.plain)))
	dst = runEncoder.EncodeAll(w.plain, dst)
	binary.LittleEndian.PutUint32(dst[at+4:], uint32(len(dst)-at))
	l.sum(dst[at:])
	w.count = 0
	w.heads = w.heads[:0]
	w.body = w.body[:0]
	return dst
}

// runReader yields the messages of a run. They alias memory that belongs to the run.
type runReader struct {
	heads numberReader
	body  []byte
	// message is the current one; before the first call of next it has only the first sequence.
	message stored
	started bool
	failed  bool
}

// openRun verifies and decompresses the run at data[0], which should be the one at loc in the block.
func (f *form) openRun(data []byte, loc Loc, block *Outline) (*runReader, error) {
	if err := f.checkFrame(data, loc); err != nil {
		return nil, err
	}
	r, ok := decodeRun(f.split(data).Payload, loc.Seq, block.PlainSize)
	if !ok || data[flagsAt] != flagRun {
		return nil, fmt.Errorf("run of messages at offset %d of block %d: %w", loc.Offset, loc.Block, ErrCorrupt)
	}
	return r, nil
}

// decodeRun decompresses a run of at most bytesMax bytes.
func decodeRun(packed []byte, first uint64, bytesMax int) (*runReader, bool) {
	size, n := binary.Uvarint(packed)
	if n <= 0 || size > uint64(bytesMax) {
		return nil, false
	}
	plain, err := runDecoder.DecodeAll(packed[n:], make([]byte, 0, size+decodeSlackBytes))
	if err != nil || uint64(len(plain)) != size {
		return nil, false
	}
	whole := numberReader{plain}
	headBytes := whole.number()
	r := &runReader{body: whole.rest}
	r.heads.rest = r.take(headBytes)
	r.message.Seq = first
	return r, !r.failed
}

// next moves to the next message. It returns false at the end of the run, and from where it is malformed.
func (r *runReader) next() bool {
	if r.failed || len(r.heads.rest) == 0 {
		return false
	}
	m := &r.message
	step := r.heads.number()
	m.Seq += step
	m.Time += int64(r.heads.number())
	m.Subject = r.take(r.heads.number())
	m.Header = r.take(r.heads.number())
	length := r.heads.number()
	m.Payload = r.take(length >> 1)
	m.compressed = length&1 != 0
	if (step > 0) != r.started || step >= 1<<32 || len(m.Subject) > SubjectBytesMax {
		r.failed = true
	}
	r.started = true
	return !r.failed
}

func (r *runReader) take(n uint64) []byte {
	if n > uint64(len(r.body)) {
		r.failed = true
		return nil
	}
	taken := r.body[:n:n]
	r.body = r.body[n:]
	return taken
}

// seek moves on to a message, and reports whether the run has it.
func (r *runReader) seek(seq uint64) bool {
	for !r.started || r.message.Seq < seq {
		if !r.next() {
			return false
		}
	}
	return !r.failed && r.message.Seq == seq
}

// runCursor finds messages of a packed block, in ascending order. It decompresses each run once.
type runCursor struct {
	block *Outline
	form  *form
	runs  table
	read  func(run Loc) ([]byte, error)

	entry int // of the run that is open, plus one
	run   *runReader
	err   error // of opening it
}

// find returns a message. It is valid until the next call, and its bytes for good.
func (c *runCursor) find(seq uint64) (*stored, error) {
	entry := c.runs.from(seq + 1)
	if entry != c.entry {
		c.entry = entry
		c.run, c.err = c.open(entry - 1)
	}
	if c.err != nil {
		return nil, c.err
	}
	if c.run == nil || !c.run.seek(seq) {
		return nil, errAbsent(seq, c.block.ID)
	}
	return &c.run.message, nil
}

func (c *runCursor) open(entry int) (*runReader, error) {
	loc := c.runs.locAt(entry, c.block.ID, c.block.Size)
	data, err := c.read(loc)
	if err != nil {
		return nil, err
	}
	return c.form.openRun(data, loc, c.block)
}
