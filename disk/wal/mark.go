package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"weir/disk/record"
	"weir/disk/vfs"
)

// MarkName is the name of the file that records how far the log is synced.
const MarkName = "mark"

const (
	markSlotBytes = 4096
	markSlots     = 2
	markSegment   = 1<<64 - 1 // the segment id that slots of versionOld are bound to: no segment has it
	markBytesOld  = 3 * 8
	markBytes     = markBytesOld + 16
)

// markKey is the key of the mark file. It needs no secret, because the file holds no client data.
var markKey = record.NewKey(record.Secret{}, "weir log mark")

// mark is a synced position: everything before the offset of the segment, and every older live segment, was synced.
type mark struct {
	number  uint64 // counts marks; the slot is number modulo the number of slots
	segment uint64
	offset  int64
	secret  record.Secret // of the segment; zero for one of versionOld
}

// markFile holds the two slots. They are written in turn, so that a torn write leaves the older one.
type markFile struct {
	f    vfs.File
	last mark
}

func (m *markFile) close() error {
	if m.f == nil {
		return nil
	}
	return m.f.Close()
}

// SaveMark stores how far the log is synced, so that damage to the newest appends cannot pass for a torn end. It costs a
// write and a sync of its own, and nothing when the mark is up to date. The owner calls it when the log has been idle.
func (l *Log) SaveMark() error {
	if l.err != nil {
		return l.err
	}
	next := mark{l.mark.last.number + 1, l.id, l.synced, l.secret}
	if next.segment == l.mark.last.segment && next.offset == l.mark.last.offset || l.synced == 0 {
		return nil
	}
	if err := l.mark.save(next); err != nil {
		return l.failed(fmt.Errorf("save mark of segment %d at %d: %w", l.id, l.synced, err))
	}
	return nil
}

func (m *markFile) save(next mark) error {
	at := int64(next.number%markSlots) * markSlotBytes
	slot := record.Begin(make([]byte, 0, markSlotBytes))
	slot = binary.LittleEndian.AppendUint64(slot, next.number)
	slot = binary.LittleEndian.AppendUint64(slot, next.segment)
	slot = binary.LittleEndian.AppendUint64(slot, uint64(next.offset))
	slot = markKey.Finish(append(slot, next.secret[:]...), 0, frameMark, at)

	// To change a part of a page the system first reads it, which fails for ever if its sector is unreadable.
	if _, err := m.f.WriteAt(slot[:markSlotBytes], at); err != nil {
		return err
	}
	if err := m.f.Sync(); err != nil {
		vfs.Evict(m.f, 0, vfs.EndOfFile) // the next attempt writes the same page
		return err
	}
	m.last = next
	return nil
}

// confirm makes the newest slot durable, because the next one is written over the other. Its writer may have been killed before the sync, or
// the sync may have failed.
func (m *markFile) confirm(newest mark) error {
	vfs.Evict(m.f, 0, vfs.EndOfFile)
	if newest.number > 0 {
		// A full disk must not prevent a start, and an older mark is still true.
		if err := m.save(newest); !vfs.Retriable(err) {
			return err
		}
	}
	return m.f.Sync()
}

// readMark returns the newest valid slot, or the zero mark and a note if there is none. An unreadable slot is an error if patient is set,
// and otherwise counts as damaged.
func readMark(f vfs.File, patient bool) (newest mark, note string, err error) {
	data := make([]byte, markSlots*markSlotBytes)
	bad := 0
	for i := range int64(markSlots) {
		at := i * markSlotBytes
		slot := data[at : at+markSlotBytes]
		n, err := f.ReadAt(slot, at)
		if readRefused(err) || patient && errors.Is(err, vfs.ErrIO) {
			return mark{}, "", fmt.Errorf("read the mark: %w", err)
		}
		if errors.Is(err, vfs.ErrIO) {
			n = 0 // an unreadable slot is a damaged slot
		}
		frame, err := markKey.Next(slot[:n], at, 0)
		size := markBytes
		if err != nil {
			frame, err = record.OldKey(markSegment).Next(slot[:n], at, 0)
			size = markBytesOld
		}
		if err != nil || frame.Type != frameMark || len(frame.Payload) != size {
			bad++
			continue
		}
		m := mark{number: binary.LittleEndian.Uint64(frame.Payload), segment: binary.LittleEndian.Uint64(frame.Payload[8:]),
			offset: int64(binary.LittleEndian.Uint64(frame.Payload[16:]))}
		copy(m.secret[:], frame.Payload[markBytesOld:])
		if m.number > newest.number {
			newest = m
		}
	}
	if bad == markSlots {
		note = "both slots of the mark are unreadable"
	}
	return newest, note, nil
}

// readRefused reports whether a read has failed for a reason that says nothing about the data, such as a lack of memory.
func readRefused(err error) bool {
	return err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, vfs.ErrIO) &&
		!errors.Is(err, ErrCorrupt)
}
