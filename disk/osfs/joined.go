package osfs

import "sync"

// joinBuffers holds the buffers of WriteJoined. A new one for each write would double the garbage that a stream of medium messages leaves.
var joinBuffers = sync.Pool{New: func() any { return new([]byte) }}

// WriteJoined implements vfs.Joiner.
func (o *osFile) WriteJoined(parts [][]byte, off int64) error {
	buffer := joinBuffers.Get().(*[]byte)
	defer joinBuffers.Put(buffer)

	joined := (*buffer)[:0]
	for _, part := range parts {
		joined = append(joined, part...)
	}
	*buffer = joined
	_, err := o.WriteAt(joined, off)
	return err
}
