package importer

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"os"
)

// spool is a temporary file that is written from start to end, and read at any offset. Both servers may encrypt their data, so the file is
// encrypted too, with a key that exists only in this process.
type spool struct {
	file   *os.File
	key    cipher.Block
	writer io.Writer
}

// newSpool returns an empty spool, which the caller must discard.
func newSpool() (*spool, error) {
	var secret [32]byte
	rand.Read(secret[:])
	key, err := aes.NewCipher(secret[:])
	if err != nil {
		return nil, err
	}

	file, err := os.CreateTemp("", "weir-import-")
	if err != nil {
		return nil, needsRoom(err)
	}
	_ = os.Remove(file.Name()) // where an open file can lose its name, even a kill leaves nothing behind

	s := &spool{file: file, key: key}
	s.writer = cipher.StreamWriter{S: s.keystreamAt(0), W: file}
	return s, nil
}

func needsRoom(err error) error {
	return fmt.Errorf("%w; TMPDIR must name a directory with room for the stream", err)
}

// keystreamAt returns the keystream of the file from an offset on.
func (s *spool) keystreamAt(offset int64) cipher.Stream {
	var counter, skipped [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(offset/aes.BlockSize))
	stream := cipher.NewCTR(s.key, counter[:])
	stream.XORKeyStream(skipped[:], skipped[:offset%aes.BlockSize])
	return stream
}

// Write appends to the file. After an error, the spool can only be discarded.
func (s *spool) Write(p []byte) (int, error) {
	n, err := s.writer.Write(p)
	if err != nil {
		return n, needsRoom(err)
	}
	return n, nil
}

// ReadAt implements io.ReaderAt.
func (s *spool) ReadAt(p []byte, offset int64) (int, error) {
	n, err := s.file.ReadAt(p, offset)
	if n > 0 {
		s.keystreamAt(offset).XORKeyStream(p[:n], p[:n])
	}
	return n, err
}

func (s *spool) discard() {
	_ = s.file.Close()
	_ = os.Remove(s.file.Name())
}
