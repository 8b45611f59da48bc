package tcp

import (
	"bufio"
	"bytes"
	"io"
	"sync/atomic"

	"github.com/klauspost/compress/s2"

	"weir/transport/wire"
)

// The sizes of S2 blocks before compression. They bound the memory that a peer can make this side allocate.
const (
	// writeBlockBytes is the size of the blocks that this side writes.
	writeBlockBytes = 64 << 10
	// readBlockBytesMax is the size of the largest block that nats-server writes.
	readBlockBytesMax = 1 << 20
	// gatedBlockBytesMax applies until the peer is authenticated. A block of this size fits into the read buffer.
	gatedBlockBytesMax = ReadBufferMax
)

// Compress switches both directions to S2 streams, or changes the level at which this side writes. The first call must come before Serve
// or from Handler.Ops, at a point where the protocol guarantees that nothing is in flight.
//
// On a WebSocket the S2 stream contains the frames, not the other way round, as in nats-server.
func (c *Conn) Compress(level wire.CompressionMode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.compressor.wanted.Store(&level)
	if frames, web := c.sock.(*framed); web {
		frames.s2.Store(&c.compressor)
	}
}

// startDecompressing returns the reader to use in place of r once compression has begun.
func (c *Conn) startDecompressing(r io.Reader) io.Reader {
	frames, web := r.(*framed)
	if !web {
		return newDecompressor(c, r)
	}
	frames.in = bufio.NewReaderSize(newDecompressor(c, frames.in), gatedBlockBytesMax)
	return frames
}

// compressor encodes an S2 stream. Apart from wanted, it belongs to the goroutine that is writing.
type compressor struct {
	// wanted is the level for the next write; nil until compression begins.
	wanted atomic.Pointer[wire.CompressionMode]
	level  wire.CompressionMode
	writer *s2.Writer
	out    bytes.Buffer
}

func (z *compressor) active() bool { return z.wanted.Load() != nil }

// write sends p as complete S2 blocks, in one call of sock.Write.
func (z *compressor) write(sock io.Writer, p []byte) (int, error) {
	if level := *z.wanted.Load(); level != z.level {
		// The new writer repeats the stream identifier, which readers skip.
		options := []s2.WriterOption{s2.WriterConcurrency(1), s2.WriterBlockSize(writeBlockBytes)}
		switch level {
		case wire.CompressionStored:
			options = append(options, s2.WriterUncompressed())
		case wire.CompressionBetter:
			options = append(options, s2.WriterBetterCompression())
		case wire.CompressionBest:
			options = append(options, s2.WriterBestCompression())
		}
		z.level, z.writer = level, s2.NewWriter(&z.out, append(options, s2.WriterFlushOnWrite())...)
	}
	z.out.Reset()
	_, err := z.writer.Write(p)
	if err == nil {
		_, err = sock.Write(z.out.Bytes())
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// decompressor decodes an S2 stream for the reader of a connection.
type decompressor struct {
	conn     *Conn
	source   *bufio.Reader
	blocks   *s2.Reader
	admitted bool
}

func newDecompressor(c *Conn, sock io.Reader) *decompressor {
	source := bufio.NewReaderSize(sock, ReadBufferMin)
	blocks := s2.NewReader(source, s2.ReaderMaxBlockSize(gatedBlockBytesMax), s2.ReaderAllocBlock(ReadBufferMin))
	return &decompressor{conn: c, source: source, blocks: blocks}
}

// Read implements io.Reader. p must hold gatedBlockBytesMax bytes, so that no block is left half read when the limit is raised.
func (z *decompressor) Read(p []byte) (int, error) {
	if !z.admitted {
		// Wait for data first: the peer is admitted before it learns of it, but possibly after the previous read has returned.
		if _, err := z.source.Peek(1); err != nil {
			return 0, err
		}
		z.conn.applyControl()
		if z.admitted = !z.conn.parser.Gated(); z.admitted {
			z.blocks = s2.NewReader(z.source,
				s2.ReaderMaxBlockSize(readBlockBytesMax), s2.ReaderAllocBlock(ReadBufferMin), s2.ReaderIgnoreStreamIdentifier())
		}
	}
	return z.blocks.Read(p)
}
