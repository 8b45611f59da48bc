package dedup

import (
	"encoding/binary"
	"hash/crc32"
)

// A publisher keeps its IDs unique within one stream and one window. A copy, which a source has fetched or another stream has sent, brings
// an ID that was chosen for another stream, perhaps long ago. That ID alone does not show that two messages are the same. So the ID decides
// only between two direct publishes. If either message is a copy, the payloads must agree too.

// Identity is what the window knows of a message.
type Identity struct {
	Key Key
	// content is a checksum of the payload, with two flags in its lowest bits. Without knownFlag there is no checksum.
	content uint64
}

// The flags in Identity.content. Like the checksum, they are part of the checkpoint format.
const (
	copyFlag = 1 << iota
	knownFlag
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ByID returns the identity of a message whose payload is not known. It is the same as any direct publish with its ID, and as no copy.
func ByID(id []byte) Identity { return Identity{Key: KeyOf(id)} }

// Identify returns the identity of a direct publish, or of a copy.
func Identify(id, payload []byte, isCopy bool) Identity {
	// Thousands of copies can share an ID, so 32 bits would be too few. Processors have instructions for both of these checksums.
	checksum := uint64(crc32.Checksum(payload, castagnoli))<<32 | uint64(crc32.ChecksumIEEE(payload))
	content := checksum&^copyFlag | knownFlag
	if isCopy {
		content |= copyFlag
	}
	return Identity{Key: KeyOf(id), content: content}
}

func (i Identity) isCopy() bool { return i.content&copyFlag != 0 }

// isFindable reports whether any message can repeat this one. None repeats a copy whose payload has been erased.
func (i Identity) isFindable() bool { return i.content != copyFlag }

// asCopy returns the identity of a copy with the same ID and payload.
func (i Identity) asCopy() Identity { return Identity{Key: i.Key, content: i.content | copyFlag} }

// slot returns the message's key in the index of the window. The window holds one direct publish for each ID, but one copy for each
// combination of ID and payload.
func (i Identity) slot() Key {
	slot := i.Key
	if i.isCopy() {
		binary.LittleEndian.PutUint64(slot[:], binary.LittleEndian.Uint64(slot[:])^i.content)
	}
	return slot
}
