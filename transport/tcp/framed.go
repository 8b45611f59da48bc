package tcp

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsflate"
	"github.com/klauspost/compress/flate"

	"weir/transport/wire"
)

// WebSocket limits.
const (
	// InflatedBytesMax bounds the decompressed size of a message. Messages are streamed, never buffered whole.
	InflatedBytesMax = 64 << 20
	// compressedBytesMin is the smallest payload worth compressing.
	compressedBytesMin = 64
	// joinedBytesMax bounds the payload that is copied behind its header, to be written by one call. A direct write needs that.
	joinedBytesMax = max(16<<10, layeredBytesMax)
	// closeTimeout bounds the close handshake.
	closeTimeout = time.Second
)

// framed is a byte stream over WebSocket frames; message boundaries have no meaning. One goroutine may read while others write.
type framed struct {
	net.Conn
	in         *bufio.Reader
	compresses bool
	masked     bool // incoming frames must be masked
	masks      bool // outgoing frames are masked
	binaryOnly bool // text frames are refused
	// s2 compresses whole frames on a leaf connection; nil otherwise.
	s2 atomic.Pointer[compressor]

	// State of the frame being read, owned by the reader.
	header     ws.Header
	left       int64
	offset     int  // position in the payload
	compressed bool // the current message is compressed
	inflater   *wsflate.Reader
	inflated   int64 // bytes of the message so far

	mu      sync.Mutex // guards writing and the following fields
	joined  []byte
	deflate bytes.Buffer
	ended   bool // a close frame was sent or a write failed

	pings pings
}

func newFramed(sock net.Conn, compresses, masked bool) *framed {
	// Start as if a message had just ended.
	return &framed{Conn: sock, in: bufio.NewReaderSize(sock, ReadBufferMin), compresses: compresses, masked: masked, header: ws.Header{Fin: true}}
}

// frameError is a WebSocket protocol error with its close status.
type frameError struct {
	status ws.StatusCode
	err    error
}

// Error implements error.
func (e *frameError) Error() string { return "websocket: " + e.err.Error() }

// Unwrap returns the cause.
func (e *frameError) Unwrap() error { return e.err }

var errInflated = errors.New("a message is too long")

// Read returns payload bytes, and io.EOF after a close frame.
func (f *framed) Read(p []byte) (int, error) {
	for {
		n, err := f.readMessage(p)
		switch {
		case n > 0:
			return n, nil
		case err == io.EOF: // end of the message, not of the stream
			if err := f.nextFrame(); err != nil {
				return 0, f.failed(err)
			}
			f.inflated = 0
			if f.compressed {
				f.beginInflating()
			}
		case err != nil:
			return 0, f.failed(err)
		}
	}
}

// failed sends a close frame if err is a protocol error, and returns err.
func (f *framed) failed(err error) error {
	if wrong, ok := errors.AsType[*frameError](err); ok {
		f.sendClose(wrong.status, wrong.err.Error())
	}
	return err
}

// readMessage reads from the current message and returns io.EOF at its end.
func (f *framed) readMessage(p []byte) (int, error) {
	if !f.compressed {
		return f.readFrames(p)
	}
	n, err := f.inflater.Read(p)
	if f.inflated += int64(n); f.inflated > InflatedBytesMax {
		return 0, &frameError{ws.StatusMessageTooBig, errInflated}
	}
	var corrupt flate.CorruptInputError
	cut := err == io.ErrUnexpectedEOF && f.header.Fin && f.left == 0 // truncated deflate data in a complete message
	switch {
	case n > 0:
		return n, nil // the next call repeats any error
	case errors.As(err, &corrupt) || cut:
		return 0, &frameError{ws.StatusInvalidFramePayloadData, err}
	case err == io.EOF:
		// Ignore data after the final deflate block.
		f.compressed = false
		if _, err := io.Copy(io.Discard, frameReader{f}); err != nil {
			return 0, err
		}
	}
	return n, err
}

func (f *framed) beginInflating() {
	if f.inflater == nil {
		f.inflater = wsflate.NewReader(frameReader{f}, func(r io.Reader) wsflate.Decompressor { return &resettable{flate.NewReader(r)} })
		return
	}
	f.inflater.Reset(frameReader{f})
}

// resettable adapts a flate reader to the Reset method that wsflate expects.
type resettable struct{ io.ReadCloser }

// Reset switches to a new source.
func (r *resettable) Reset(src io.Reader) {
	// It cannot fail without a dictionary.
	_ = r.ReadCloser.(flate.Resetter).Reset(src, nil)
}

// frameReader reads the raw payload of the current message.
type frameReader struct{ f *framed }

// Read implements io.Reader.
func (r frameReader) Read(p []byte) (int, error) { return r.f.readFrames(p) }

// readFrames reads the raw payload of the current message and returns io.EOF at its end.
func (f *framed) readFrames(p []byte) (int, error) {
	for f.left == 0 {
		if f.header.Fin {
			return 0, io.EOF
		}
		if err := f.nextFrame(); err != nil {
			return 0, unexpectedEOF(err)
		}
	}
	n, err := f.in.Read(p[:min(int64(len(p)), f.left)])
	if f.header.Masked {
		ws.Cipher(p[:n], f.header.Mask, f.offset)
	}
	f.left -= int64(n)
	f.offset += n
	if n > 0 {
		err = nil
	}
	return n, unexpectedEOF(err)
}

// unexpectedEOF converts io.EOF, so that a closed connection is not mistaken for the end of a message.
func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// nextFrame advances to the payload of the next data frame, handling control frames on the way. It returns io.EOF after a close frame.
func (f *framed) nextFrame() error {
	for {
		h, err := ws.ReadHeader(f.in)
		if errors.Is(err, ws.ErrHeaderLengthMSB) || errors.Is(err, ws.ErrHeaderLengthUnexpected) {
			return &frameError{ws.StatusProtocolError, err}
		}
		if err != nil {
			return err
		}
		if err := f.check(h); err != nil {
			return &frameError{ws.StatusProtocolError, err}
		}
		if !h.OpCode.IsControl() {
			if h.OpCode != ws.OpContinuation {
				f.compressed = h.Rsv1()
			}
			f.header, f.left, f.offset = h, h.Length, 0
			return nil
		}
		if err := f.control(h); err != nil {
			return err
		}
	}
}

// check validates a frame header against the current state.
func (f *framed) check(h ws.Header) error {
	if f.binaryOnly && h.OpCode == ws.OpText {
		return errors.New("MQTT needs binary frames")
	}
	var state ws.State
	if f.masked {
		state = state.Set(ws.StateServerSide)
	}
	if !f.header.Fin {
		state = state.Set(ws.StateFragmented)
	}
	if first := h.OpCode == ws.OpText || h.OpCode == ws.OpBinary; f.compresses && first && !h.Rsv2() && !h.Rsv3() {
		state = state.Set(ws.StateExtended)
	}
	return ws.CheckHeader(h, state)
}

// control handles a control frame, whose length has been checked.
func (f *framed) control(h ws.Header) error {
	payload := make([]byte, h.Length)
	if _, err := io.ReadFull(f.in, payload); err != nil {
		return unexpectedEOF(err)
	}
	if h.Masked {
		ws.Cipher(payload, h.Mask, 0)
	}
	switch h.OpCode {
	case ws.OpPing:
		if f.pings.add(payload) {
			go f.answerPings()
		}
	case ws.OpClose:
		return f.handleClose(payload)
	}
	return nil // a pong
}

// handleClose answers a close frame.
func (f *framed) handleClose(payload []byte) error {
	switch code, reason := ws.ParseCloseFrameData(payload); {
	case len(payload) == 0:
		f.sendClose(0, "")
	case len(payload) == 1:
		return &frameError{ws.StatusProtocolError, errors.New("close frame of one byte")}
	default:
		if err := ws.CheckCloseFrameData(code, reason); err != nil {
			return &frameError{ws.StatusProtocolError, err}
		}
		f.sendClose(code, reason)
	}
	return io.EOF
}

// Write sends p as one message.
func (f *framed) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.writeMessage(p)
}

// deflates reports whether a message is sent compressed.
func (f *framed) deflates(p []byte) bool { return f.compresses && len(p) >= compressedBytesMin }

// writeMessage is Write with f.mu held.
func (f *framed) writeMessage(p []byte) (int, error) {
	if f.ended {
		return 0, net.ErrClosed
	}
	h, payload := ws.Header{Fin: true, OpCode: ws.OpBinary}, p
	if f.deflates(p) {
		if err := f.compress(p); err != nil {
			return 0, err
		}
		h.Rsv, payload = ws.Rsv(true, false, false), f.deflate.Bytes()
	}
	if err := f.writeFrame(h, payload); err != nil {
		return 0, err
	}
	if f.deflate.Cap() > 2*joinedBytesMax {
		f.deflate = bytes.Buffer{}
	}
	return len(p), nil
}

var deflaters = sync.Pool{New: func() any {
	w, err := flate.NewWriter(nil, flate.BestSpeed)
	if err != nil {
		panic("a level that the library names: " + err.Error())
	}
	return w
}}

// syncTailBytes is the length of the deflate sync marker, which permessage-deflate omits.
const syncTailBytes = 4

// compress leaves p compressed in f.deflate.
func (f *framed) compress(p []byte) error {
	f.deflate.Reset()
	w := deflaters.Get().(*flate.Writer)
	defer deflaters.Put(w)
	w.Reset(&f.deflate)
	if _, err := w.Write(p); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	f.deflate.Truncate(f.deflate.Len() - syncTailBytes)
	return nil
}

// writeFrame writes one frame; f.mu is held. A failure may leave a partial frame, so it ends all writing.
func (f *framed) writeFrame(h ws.Header, payload []byte) error {
	h.Length = int64(len(payload))
	if h.Masked = f.masks; h.Masked {
		_, _ = rand.Read(h.Mask[:]) // never fails
	}
	var head bytes.Buffer
	if err := ws.WriteHeader(&head, h); err != nil {
		return err
	}
	f.joined = append(f.joined[:0], head.Bytes()...)
	var err error
	if z := f.s2.Load(); len(payload) <= joinedBytesMax || h.Masked || z != nil { // masking and S2 need a copy anyway
		f.joined = append(f.joined, payload...)
		if h.Masked {
			ws.Cipher(f.joined[head.Len():], h.Mask, 0)
		}
		if z != nil {
			_, err = z.write(f.Conn, f.joined)
		} else {
			_, err = f.Conn.Write(f.joined)
		}
	} else if plain, ok := f.Conn.(*resumable); ok {
		err = plain.writeVector(net.Buffers{f.joined, payload})
	} else {
		parts := net.Buffers{f.joined, payload}
		_, err = parts.WriteTo(f.Conn)
	}
	f.ended = f.ended || err != nil
	return err
}

// sendClose sends the close frame, once. Status 0 sends an empty one.
func (f *framed) sendClose(status ws.StatusCode, text string) {
	// If the deadline can not be set the socket is closed, and the write fails.
	_ = f.Conn.SetWriteDeadline(time.Now().Add(closeTimeout))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writePongs()
	if f.ended {
		return
	}
	var body []byte
	if status != 0 {
		body = ws.NewCloseFrameBody(status, text[:min(len(text), ws.MaxControlFramePayloadSize-2)])
	}
	// The client may be gone already.
	_ = f.writeFrame(ws.Header{Fin: true, OpCode: ws.OpClose}, body)
	f.ended = true
}

// closeFor closes the connection with the status for reason.
func (f *framed) closeFor(reason wire.Reason) error {
	f.sendClose(statusOf(reason), reason.String())
	linger(f.Conn, closeTimeout)
	return f.Conn.Close()
}

// lingerBytesMax bounds the input that linger discards.
const lingerBytesMax = 1 << 20

// linger waits for the peer to close its side. Closing a socket with unread input resets it, and the peer would lose the last
// output.
func linger(sock net.Conn, timeout time.Duration) {
	half, can := sock.(interface{ CloseWrite() error })
	if !can || half.CloseWrite() != nil || sock.SetReadDeadline(time.Now().Add(timeout)) != nil {
		return
	}
	// Neither the data nor the error matters any more.
	_, _ = io.Copy(io.Discard, io.LimitReader(sock, lingerBytesMax))
}

// statusOf returns the close status for a reason.
func statusOf(reason wire.Reason) ws.StatusCode {
	switch reason {
	case wire.ClientClosed:
		return ws.StatusNormalClosure
	case wire.AuthenticationTimeout, wire.AuthenticationFailure, wire.SlowConsumerPendingBytes, wire.SlowConsumerWriteDeadline,
		wire.MaxAccountConnectionsExceeded, wire.MaxConnectionsExceeded, wire.MaxControlLineExceeded, wire.MaxSubscriptionsExceeded,
		wire.MissingAccount, wire.AuthenticationExpired, wire.CredentialsRevoked:
		return ws.StatusPolicyViolation
	case wire.ParseError, wire.ProtocolViolation, wire.BadClientProtocolVersion:
		return ws.StatusProtocolError
	case wire.MaxPayloadExceeded:
		return ws.StatusMessageTooBig
	case wire.WriteError, wire.ReadError, wire.StaleConnection, wire.ServerShutdown:
		return ws.StatusGoingAway
	}
	return ws.StatusInternalServerError
}
