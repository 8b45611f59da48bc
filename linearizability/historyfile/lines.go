package historyfile

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
)

// A line is held in memory as a whole, so these bounds stop a file without line breaks early. A final state lists every message of its stream,
// and its bound has room for some five million.
const (
	lineBytesMax  = 4 << 20
	finalBytesMax = 256 << 20
)

// lineReader splits a file into lines.
type lineReader struct {
	file *bufio.Reader
	// finalBytes bounds a line with a final state. The size of the buffer bounds all other lines.
	finalBytes int
}

// tooLongError says that a line exceeds its bound.
type tooLongError struct{ error }

func newLineReader(file io.Reader) *lineReader {
	return &lineReader{file: bufio.NewReaderSize(file, lineBytesMax), finalBytes: finalBytesMax}
}

// next returns a line, which is valid until the next call. The last line comes with io.EOF.
func (r *lineReader) next() ([]byte, error) {
	text, err := r.file.ReadSlice('\n')
	if err != bufio.ErrBufferFull {
		return text, err
	}
	if !bytes.Contains(text, []byte(`"contents"`)) && !bytes.Contains(text, []byte(`"unreadable"`)) {
		return nil, tooLongError{fmt.Errorf("a line may have at most %d MiB; write one JSON object in each line", r.file.Size()>>20)}
	}

	var parts [][]byte
	for size := len(text); size <= r.finalBytes; size += len(text) {
		if err != bufio.ErrBufferFull {
			return slices.Concat(append(parts, text)...), err
		}
		parts = append(parts, bytes.Clone(text))
		text, err = r.file.ReadSlice('\n')
	}
	return nil, tooLongError{fmt.Errorf("a line with a final state may have at most %d MiB; record a shorter history", r.finalBytes>>20)}
}
