//go:build unix

package bench

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"weir/disk/osfs"
)

// bareRecord is the size of what the bare loop writes each time: a payload with the subject and a frame around it.
const bareRecord = payloadSize + len(subject) + 32

// bareFill is how much of the preallocated file is written with zeros first.
const bareFill = 16 << 20

// loopAppend appends records to a file and syncs each: the minimum cost of an appending log on this disk.
func loopAppend(dir string, span time.Duration) (float64, error) { return bareLoop(dir, span, 0) }

// loopFilled does the same within a file whose blocks exist already: the least that a log can cost.
func loopFilled(dir string, span time.Duration) (float64, error) {
	return bareLoop(dir, span, bareFill)
}

// createFilled creates a file with so many bytes of zeros, which are on the disk.
func createFilled(name string, bytes int) (*os.File, error) {
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	if _, err = f.Write(make([]byte, bytes)); err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func bareLoop(dir string, span time.Duration, fill int) (float64, error) {
	f, err := createFilled(filepath.Join(dir, fmt.Sprintf("loop-%d", fill)), fill)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	record := randomBytes(bareRecord)
	n, begin := 0, time.Now()
	for ; n == 0 || time.Since(begin) < span; n++ {
		offset := int64(n) * int64(bareRecord)
		if fill > 0 {
			offset %= int64(fill - bareRecord)
		}
		if _, err := f.WriteAt(record, offset); err != nil {
			return 0, err
		}
		if err := osfs.Datasync(f); err != nil {
			return 0, err
		}
	}
	return float64(n) / time.Since(begin).Seconds(), nil
}
