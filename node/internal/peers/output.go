package peers

// bufferBytes is the size from which a buffer takes no more frames. Growing it further would copy large payloads again and again.
const bufferBytes = 32 << 10

// output holds the frames of this step for one server: first the buffers in filled, then frames.
type output struct {
	filled [][]byte
	frames []byte
	buffer func() []byte // Config.Buffer
}

// open returns o.frames, after beginning a new buffer if that one is full.
func (o *output) open() []byte {
	if len(o.frames) >= bufferBytes {
		o.filled, o.frames = append(o.filled, o.frames), nil
	}
	if o.frames == nil {
		o.frames = o.buffer()
	}
	return o.frames
}

// adopt appends frames by taking over their memory.
func (o *output) adopt(frames []byte) {
	if len(o.frames) > 0 {
		o.filled, o.frames = append(o.filled, o.frames), nil
	}
	o.filled = append(o.filled, frames)
}
