package points

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/maphash"

	"weir/model/fields"
)

// blockBytes is the length of the pieces of an old text that diff looks for in the new one.
const blockBytes = 64

// diff returns a patch that turns old into text. It is a series of steps: new bytes with their length in front, and then the offset
// and the length of bytes to take from old.
func diff(old, text []byte) (patch []byte) {
	seed := maphash.MakeSeed()
	offsets := make(map[uint64]int, len(old)/blockBytes)
	// Of equal blocks the first counts, since the longest match in a repetitive text begins there.
	for offset := (len(old)/blockBytes - 1) * blockBytes; offset >= 0; offset -= blockBytes {
		offsets[maphash.Bytes(seed, old[offset:offset+blockBytes])] = offset
	}

	done := 0
	step := func(start, offset, length int) {
		patch = fields.AppendBytes(patch, text[done:start])
		patch = binary.AppendUvarint(binary.AppendUvarint(patch, uint64(offset)), uint64(length))
		done = start + length
	}

	for start := 0; len(offsets) > 0 && start+blockBytes <= len(text); start = max(start+1, done) {
		block := text[start : start+blockBytes]
		offset, found := offsets[maphash.Bytes(seed, block)]
		if !found || !bytes.HasPrefix(old[offset:], block) {
			continue
		}

		for start > done && offset > 0 && text[start-1] == old[offset-1] {
			start, offset = start-1, offset-1
		}
		length := blockBytes
		for start+length < len(text) && offset+length < len(old) && text[start+length] == old[offset+length] {
			length++
		}
		step(start, offset, length)
	}
	step(len(text), 0, 0)
	return patch
}

// apply returns the text that a patch makes of old.
func apply(old, patch []byte) ([]byte, error) {
	text := make([]byte, 0, len(old)+len(patch))
	for r := fields.NewReader(patch); ; {
		added, offset, length := r.Bytes(), r.Uvarint(), r.Uvarint()
		if r.Failed() || offset > uint64(len(old)) || length > uint64(len(old))-offset {
			return nil, errors.New("the patch does not fit")
		}
		if uint64(len(text)+len(added))+length > documentBytesMax {
			return nil, errDocumentSize
		}

		text = append(append(text, added...), old[offset:offset+length]...)
		if length == 0 {
			return text, nil
		}
	}
}
