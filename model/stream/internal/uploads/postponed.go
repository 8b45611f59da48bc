package uploads

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/seqset"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
	"weir/model/subject"
	"weir/spec/assert"
)

// A store cannot tell the cleanup after a lost PubAck from a library that purges the old chunks before it uploads a new version, as that of
// Elixir does. Nobody repeats the second kind of purge. So every spared purge waits for as long as the metadata that names its chunks is
// current, however long that is. Newer metadata that names the same chunks inherits the purge, because an update or a rename after a lost
// PubAck must not destroy the object. Removing the metadata does not end the wait, because the Rust library begins a rename with that.

// These bound the postponed purges, which share one section of the checkpoint. Changing either needs a new cluster version.
const (
	// PostponedMax is far above the number of puts that run at once, each of which can have one purge postponed.
	PostponedMax = 16384
	// ChunkSubjectBytesMax leaves room for the longest name of a bucket, and for ten times the usual NUID.
	ChunkSubjectBytesMax = 512
)

// Postponed holds the purges that wait until the metadata of an object is no longer current. It only keeps them; the caller removes the
// chunks.
type Postponed struct {
	index *index.Index
	dirty *section.Dirty

	// chunksOf maps the sequence of metadata to the subject whose purge waits for it, and metadataOf is the reverse.
	chunksOf   map[uint64]string
	metadataOf map[string]uint64
	// metadata has the keys of chunksOf in order. sum is the sum of the hashes of its entries.
	metadata seqset.Set
	sum      uint64
}

// NewPostponed returns an empty set.
func NewPostponed(x *index.Index, dirty *section.Dirty) Postponed {
	return Postponed{index: x, dirty: dirty}
}

// Len returns the number of postponed purges.
func (p *Postponed) Len() int { return len(p.chunksOf) }

// Add postpones the purge of a subject of chunks, which the metadata at a sequence names. Beyond PostponedMax, it forgets the purge that
// waits for the oldest metadata, and returns that sequence. Otherwise it returns 0.
func (p *Postponed) Add(chunks string, metadata uint64) (forgotten uint64) {
	p.TakeByMetadata(p.metadataOf[chunks])
	p.TakeByMetadata(metadata)
	if p.Len() == PostponedMax {
		// Carrying that purge out could destroy an object, while forgetting it can only leave unused chunks behind.
		forgotten, _ = p.metadata.First()
		p.TakeByMetadata(forgotten)
	}
	p.insert(chunks, metadata)
	return forgotten
}

// Inherit lets the purge of a subject, if one is postponed, wait for newer metadata that names the same chunks.
func (p *Postponed) Inherit(chunks string, metadata uint64) {
	if p.metadataOf[chunks] != 0 {
		p.Add(chunks, metadata)
	}
}

func (p *Postponed) insert(chunks string, metadata uint64) {
	if p.chunksOf == nil {
		p.chunksOf = map[uint64]string{}
		p.metadataOf = map[string]uint64{}
	}
	p.chunksOf[metadata] = chunks
	p.metadataOf[chunks] = metadata
	p.metadata.Add(metadata)
	p.sum += digest.Mix(digest.Text(chunks), metadata)
	p.dirty.Add(section.Postponed)
	assert.True(len(p.chunksOf) == len(p.metadataOf), "a subject waits for one message, and a message for one subject", metadata)
}

// TakeByMetadata removes the purge that waits for the metadata at a sequence, and returns its subject. It returns "" if there is none.
func (p *Postponed) TakeByMetadata(metadata uint64) (chunks string) {
	chunks, found := p.chunksOf[metadata]
	if !found {
		return ""
	}
	delete(p.chunksOf, metadata)
	delete(p.metadataOf, chunks)
	p.metadata.Remove(metadata)
	p.sum -= digest.Mix(digest.Text(chunks), metadata)
	p.dirty.Add(section.Postponed)
	return chunks
}

// TakeByChunks removes the purge of a subject, and returns that subject. It returns "" if there is none.
func (p *Postponed) TakeByChunks(chunks []byte) string {
	return p.TakeByMetadata(p.metadataOf[string(chunks)])
}

// TakeOrphans removes the purges whose metadata has left the stream, and returns their subjects in the order of that metadata.
func (p *Postponed) TakeOrphans() (chunks []string) {
	for seq, ok := p.metadata.First(); ok; seq, ok = p.metadata.Next(seq + 1) {
		if !p.index.Live().Contains(seq) {
			chunks = append(chunks, p.TakeByMetadata(seq))
		}
	}
	return chunks
}

// Digest mixes the purges into h. An empty set leaves h unchanged.
func (p *Postponed) Digest(h uint64) uint64 {
	if p.Len() == 0 {
		return h
	}
	return digest.Mix(h, p.sum)
}

// AppendSection appends the number of purges, and for each the distance of its metadata from the previous metadata, and its subject. An
// empty set has no section.
func (p *Postponed) AppendSection(dst []byte) (_ []byte, exists bool) {
	dst = binary.AppendUvarint(dst, uint64(p.Len()))
	previous := uint64(0)
	for seq, ok := p.metadata.First(); ok; seq, ok = p.metadata.Next(seq + 1) {
		dst = binary.AppendUvarint(dst, seq-previous)
		dst = fields.AppendText(dst, p.chunksOf[seq])
		previous = seq
	}
	return dst, p.Len() > 0
}

// ReadSection decodes what AppendSection has written into an empty set. Malformed data fails the reader.
func (p *Postponed) ReadSection(r *fields.Reader) {
	count := r.Count()
	if count == 0 || count > PostponedMax {
		r.Fail()
		return
	}

	metadata := uint64(0)
	for range count {
		step, chunks := r.Uvarint(), string(r.Bytes())
		ascends := step > 0 && step <= index.SeqMax-metadata
		if !ascends || !subject.ValidLiteral(chunks) || p.metadataOf[chunks] != 0 {
			r.Fail()
			return
		}
		metadata += step
		p.insert(chunks, metadata)
	}
}
