package natsstore

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"weir/model/fields"
	"weir/model/seqset"
)

const (
	indexMagic   = 11
	indexVersion = 4 // the newest
	// fileMagic begins N.idx, o.dat and a set of sequences.
	fileMagic = 22

	errFormat = malformed("it is cut off or not in a format of nats-server 2.9 to 2.15")
)

// index is index.db, which nats-server writes since 2.10: when it stops, and about every two minutes.
type index struct {
	messages, bytes uint64
	first, last     uint64
	lastTime        int64
	blocks          []*blockIndex
	// lastBlock ended with tail when the index was written.
	lastBlock uint64
	tail      [sumBytes]byte
}

// addsUp reports whether the blocks have as many messages as the stream. After a filtered purge, 2.10 can list some that it has removed.
func (x *index) addsUp() bool {
	var listed uint64
	for _, b := range x.blocks {
		listed += b.countFrom(0)
	}
	return listed == x.messages
}

// blockIndex says which messages of a block exist. It is a part of an index, or before 2.10 the file N.idx.
type blockIndex struct {
	number      uint64
	first, last uint64
	lastTime    int64 // only from N.idx
	deleted     seqset.Set
}

// countFrom returns the number of messages from a sequence on.
func (b *blockIndex) countFrom(seq uint64) uint64 {
	seq = max(seq, b.first, 1)
	if seq > b.last {
		return 0
	}
	return b.last - seq + 1 - b.deleted.CountRange(seq, b.last)
}

// parseIndex parses index.db. It ignores a checksum at the end.
func parseIndex(data []byte, room *budget) (*index, error) {
	r := fields.NewReader(data)
	magic, version := r.Byte(), r.Byte()
	if magic != indexMagic || version == 0 {
		return nil, errFormat
	}
	if version > indexVersion {
		return nil, fmt.Errorf("it has version %d, which is newer than that of nats-server 2.15: use weir import", version)
	}

	x := new(index)
	x.messages, x.bytes = r.Uvarint(), r.Uvarint()
	x.first, _ = readStamp(&r)
	x.last, x.lastTime = readStamp(&r)

	for range r.Count() {
		r.Bytes() // a subject, with its count and its first and last block
		count := r.Uvarint()
		r.Uvarint()
		if count > 1 || version >= 4 {
			r.Uvarint()
		}
	}

	blocks := r.Count()
	if err := room.spend(int64(blocks)*entryBytes + int64(r.Len())); err != nil {
		return nil, err
	}
	for range blocks {
		x.blocks = append(x.blocks, readBlockIndex(&r, version))
	}

	x.lastBlock = r.Uvarint()
	copy(x.tail[:], r.Take(sumBytes))
	if r.Failed() {
		return nil, errFormat
	}
	return x, nil
}

func readBlockIndex(r *fields.Reader, version byte) *blockIndex {
	b := &blockIndex{number: r.Uvarint()}
	r.Uvarint() // bytes
	b.first, _ = readStamp(r)
	b.last, _ = readStamp(r)

	deleted := r.Uvarint()
	if version >= 2 {
		r.Uvarint() // messages with a TTL
	}
	if version >= 3 {
		r.Uvarint() // schedules
	}
	if deleted > 0 {
		b.readSet(r)
	}
	return b
}

// parseBlockIndex parses N.idx.
func parseBlockIndex(number uint64, data []byte) (*blockIndex, error) {
	r := fields.NewReader(data)
	magic, version := r.Byte(), r.Byte()
	if magic != fileMagic || version == 0 || version > 2 {
		return nil, errFormat
	}

	b := &blockIndex{number: number}
	messages := r.Uvarint()
	r.Uvarint() // bytes
	b.first, _ = readStamp(&r)
	b.last, b.lastTime = readStamp(&r)
	deleted := r.Uvarint()
	r.Take(sumBytes)

	if version == 2 && deleted > 0 {
		b.readSet(&r)
	}
	if version == 1 {
		b.readList(&r, deleted)
	}

	// The file has no checksum, but its numbers must add up.
	unused := b.first == 0 && b.last == 0
	if r.Failed() || !unused && messages != b.last+1-b.first-deleted {
		return nil, errFormat
	}
	return b, nil
}

func readStamp(r *fields.Reader) (seq uint64, time int64) {
	seq = r.Uvarint() &^ seqFlags
	return seq, r.Varint()
}

// readList reads deleted sequences as their distances from the first, in any order.
func (b *blockIndex) readList(r *fields.Reader, count uint64) {
	for ; count > 0 && r.Len() > 0; count-- {
		// A block of 2.9 has a record for each of its sequences, or has had one.
		if distance := r.Uvarint(); distance > 0 && distance < 1<<28 {
			b.deleted.Add(b.first + distance)
		}
	}
}

// readSet reads deleted sequences as the nodes of a tree, each with a bitmap.
func (b *blockIndex) readSet(r *fields.Reader) {
	head := r.Take(10)
	if r.Failed() || head[0] != fileMagic || head[1] == 0 || head[1] > 2 {
		r.Fail()
		return
	}
	words := 32
	if head[1] == 1 {
		words = 64
	}

	for range binary.LittleEndian.Uint32(head[2:]) {
		base := r.Fixed64()
		span := uint64(64 * words)
		if r.Failed() || base%span != 0 || base&seqFlags != 0 || b.deleted.Len()+span > seqset.MaxLen {
			r.Fail()
			return
		}

		var bitmap [64]uint64
		count := 0
		for i := range words {
			bitmap[i] = r.Fixed64()
			count += bits.OnesCount64(bitmap[i])
		}
		r.Take(2) // the height of the node
		if count > 0 {
			b.deleted.UniteBits(base, bitmap[:words])
		}
	}
}
