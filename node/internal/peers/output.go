package peers

import "weir/transport/peerwire"

// bufferBytes is the size from which a buffer takes no more frames. Growing it further would copy large payloads again and again.
const bufferBytes = 32 << 10

// chunk is either a buffer with frames, or one frame in parts.
type chunk struct {
	frames []byte
	parts  peerwire.Parts
}

func (c chunk) bytes() int {
	if c.parts != nil {
		return c.parts.Len()
	}
	return len(c.frames)
}

// head returns bytes that begin with the size, the kind and the group of the first frame.
func (c chunk) head() []byte {
	if c.parts != nil {
		return c.parts[0]
	}
	return c.frames
}

// output holds the frames of this step for one server: first the chunks in filled, then frames.
type output struct {
	filled []chunk
	frames []byte
	buffer func() []byte // Config.Buffer
}

// open returns o.frames, after beginning a new buffer if that one is full.
func (o *output) open() []byte {
	if len(o.frames) >= bufferBytes {
		o.filled, o.frames = append(o.filled, chunk{frames: o.frames}), nil
	}
	if o.frames == nil {
		o.frames = o.buffer()
	}
	return o.frames
}

// adopt appends frames by taking over their memory.
func (o *output) adopt(c chunk) {
	if len(o.frames) > 0 {
		o.filled, o.frames = append(o.filled, chunk{frames: o.frames}), nil
	}
	o.filled = append(o.filled, c)
}
