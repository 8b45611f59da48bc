package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"weir/disk/msgstore"
	"weir/disk/record"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/fields"
	"weir/spec/ident"
)

// EntryReference is the wal.Entry.Type of a normal entry whose payloads are in a draft. Its data consists of uvarints and
// length-prefixed bytes:
//
//	block, last entry and nonce of the draft; CRC-32C of the original data;
//	then repeatedly: literal bytes, and the offset and the length of a range of the draft
const EntryReference = 0x80

// withReferences returns a copy of entries in which the payloads of d are replaced with references.
func withReferences(entries []wal.Entry, d *msgstore.Draft) []wal.Entry {
	entries = slices.Clone(entries)
	messages := d.Messages
	var arena []byte
	for i := range entries {
		e, n := &entries[i], 0
		for n < len(messages) && messages[n].Entry == e.Index {
			n++
		}
		if n > 0 && e.Type == 0 && holdsPayloads(e.Data, messages[:n]) {
			start := len(arena)
			arena = appendReference(arena, d.DraftID, e.Data, messages[:n])
			e.Type, e.Data = EntryReference, arena[start:]
		}
		messages = messages[n:]
	}
	return entries
}

// holdsPayloads reports whether data has the payloads of messages. An entry of another leader can have the same index.
func holdsPayloads(data []byte, messages []msgstore.DraftMsg) bool {
	for i := range messages {
		if m := &messages[i]; m.EntryOffset > len(data) || !bytes.HasPrefix(data[m.EntryOffset:], m.Payload) {
			return false
		}
	}
	return true
}

func appendReference(dst []byte, id msgstore.DraftID, data []byte, messages []msgstore.DraftMsg) []byte {
	for _, n := range [...]uint64{uint64(id.Block), id.LastEntry, id.Nonce, uint64(entrySum(data, messages))} {
		dst = binary.AppendUvarint(dst, n)
	}
	done := 0
	for i := range messages {
		m := &messages[i]
		dst = fields.AppendBytes(dst, data[done:m.EntryOffset])
		dst = binary.AppendUvarint(dst, uint64(m.FileOffset))
		dst = binary.AppendUvarint(dst, uint64(len(m.Payload)))
		done = m.EntryOffset + len(m.Payload)
	}
	return append(fields.AppendBytes(dst, data[done:]), 0, 0) // the rest, and an empty range
}

// entrySum returns the CRC-32C of data without reading the payloads of messages again.
func entrySum(data []byte, messages []msgstore.DraftMsg) (sum uint32) {
	done := 0
	for i := range messages {
		m := &messages[i]
		sum = record.ExtendChecksum(record.Checksum(sum, data[done:m.EntryOffset]), m.PayloadSum, len(m.Payload))
		done = m.EntryOffset + len(m.Payload)
	}
	return record.Checksum(sum, data[done:])
}

// FoundDraft is a draft that the log refers to.
type FoundDraft struct {
	msgstore.DraftID
	// Promoted is set if the file has been renamed to its block.
	Promoted bool
}

// ResolveReferences restores, in place, the recovered entries whose payloads are in drafts under the data directory dir. Up to the
// index of the checkpoint the drafts may be gone, and such entries are left empty. It writes nothing. The error wraps wal.ErrCorrupt
// if a payload is missing or damaged.
func ResolveReferences(fsys vfs.FS, dir string, log *wal.Group, checkpoint uint64) ([]FoundDraft, error) {
	var drafts []FoundDraft
	var content []byte // of the last of drafts
	for i := range log.Entries {
		e := &log.Entries[i]
		if e.Type != EntryReference {
			continue
		}
		r := fields.NewReader(e.Data)
		if e.Type, e.Data = 0, nil; e.Index <= checkpoint {
			continue
		}
		id := readDraftID(&r, log.ID)
		var err error
		if n := len(drafts); n == 0 || drafts[n-1].DraftID != id {
			drafts = append(drafts, FoundDraft{DraftID: id})
			content, err = drafts[n].read(fsys, dir)
		}
		if err == nil {
			e.Data, err = expandReference(&r, content)
		}
		if err != nil {
			return nil, fmt.Errorf("payloads of entry %d in draft %s: %w", e.Index, id.FileName(), err)
		}
	}
	return drafts, nil
}

// readDraftID reads the beginning of an EntryReference.
func readDraftID(r *fields.Reader, group ident.Group) msgstore.DraftID {
	return msgstore.DraftID{Group: group, Block: msgstore.BlockID(r.Uvarint()), LastEntry: r.Uvarint(), Nonce: r.Uvarint()}
}

// read locates the draft and returns its content. Its own path comes first: while that exists, the block is another file.
func (d *FoundDraft) read(fsys vfs.FS, dir string) ([]byte, error) {
	content, err := vfs.ReadFile(fsys, path.Join(dir, draftsDir, d.FileName()))
	if d.Promoted = errors.Is(err, fs.ErrNotExist); d.Promoted {
		content, err = vfs.ReadFile(fsys, path.Join(dir, GroupDir(d.Group), blocksDir, msgstore.FileName(d.Block)))
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, vfs.ErrIO) {
		return nil, fmt.Errorf("%w: %w", wal.ErrCorrupt, err)
	}
	return content, err
}

// expandReference rebuilds the data of an entry. r is positioned at the checksum.
func expandReference(r *fields.Reader, draft []byte) ([]byte, error) {
	sum, size := r.Uvarint(), uint64(len(draft))
	var parts [][]byte
	for total := uint64(0); r.Len() > 0 && !r.Failed(); {
		literal, offset, length := r.Bytes(), r.Uvarint(), r.Uvarint()
		if total += length; offset > size || length > size-offset || total > size {
			return nil, fmt.Errorf("the file ends after %d bytes: %w", size, wal.ErrCorrupt)
		}
		parts = append(parts, literal, draft[offset:offset+length])
	}
	data := bytes.Join(parts, nil)
	if r.Failed() || uint64(record.Checksum(0, data)) != sum {
		return nil, fmt.Errorf("checksum mismatch: %w", wal.ErrCorrupt)
	}
	return data, nil
}
