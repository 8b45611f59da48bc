package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"weir/disk/record"
	"weir/disk/vfs"
)

// A note is a small file beside the data that is replaced as a whole: the CRC-32C of a JSON document in hexadecimal, a space, and that
// document. It holds nothing of clients, and is never encrypted.

const noteSumBytes = len("01234567 ")

func appendNoteSum(dst, document []byte) []byte {
	return fmt.Appendf(dst, "%08x ", record.Checksum(0, document))
}

func writeNote(fsys vfs.FS, name string, v any) error {
	document, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return replaceFile(fsys, name, append(appendNoteSum(nil, document), document...))
}

// readNote decodes a note into v, which it leaves alone if there is none. The error for a damaged one wraps record.ErrCorrupt.
func readNote(fsys vfs.FS, name string, v any) error {
	data, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	split := min(noteSumBytes, len(data))
	sum, document := data[:split], data[split:]
	if string(sum) != string(appendNoteSum(nil, document)) || json.Unmarshal(document, v) != nil {
		return fmt.Errorf("%s is damaged: %w", name, record.ErrCorrupt)
	}
	return nil
}
