package jetstream

import (
	"bytes"
	"encoding/json"
	"hash/crc32"
	"slices"
	"strconv"

	"weir/model/header"
	"weir/model/rules"
	"weir/node/broker/bridge"
	"weir/node/internal/peers"
	"weir/node/jetstream/internal/batch"
	"weir/spec/ident"
)

// An object store must refuse the metadata of an upload that has lost a chunk, but accept an update of an object whose chunks have expired.
// The two messages look the same. Only the client's server sees every chunk, whether it is then refused here, on the way or by some leader.
// So that server counts the chunks, and tells the store in the header of the metadata.

// uploadsPerGeneration is how many other uploads may be left unfinished between two messages of an upload before its count is forgotten.
const uploadsPerGeneration = 4096

// upload identifies the chunks of one version of an object. A collision only raises a count, which cannot refuse a complete upload.
type upload struct {
	stream ident.Group
	id     uint32 // checksum of the last token of the chunks' subject
}

// chunkCounts has the number of chunks of each unfinished upload. Clients abandon uploads without notice, so old counts are dropped. The zero
// value is ready to use.
type chunkCounts struct{ recent, older map[upload]uint64 }

// add counts a chunk.
func (c *chunkCounts) add(u upload) {
	count := c.take(u) + 1
	if c.recent == nil || len(c.recent) == uploadsPerGeneration {
		c.older = c.recent
		c.recent = map[upload]uint64{}
	}
	c.recent[u] = count
}

// take returns the count of an upload, and forgets it.
func (c *chunkCounts) take(u upload) uint64 {
	count := c.recent[u] + c.older[u]
	delete(c.recent, u)
	delete(c.older, u)
	return count
}

// followUpload must see each message that this server passes from a client to a stream, and returns the message to pass on. That is a copy
// with the field header.ChunksSent if it is the metadata that ends an upload.
func (in *ingest) followUpload(stream ident.Group, m *bridge.Message) *bridge.Message {
	rest, isObject := bytes.CutPrefix(m.Subject, []byte("$O."))
	if !isObject {
		return m
	}
	_, rest, _ = bytes.Cut(rest, []byte(".")) // the bucket
	if id, isChunk := bytes.CutPrefix(rest, []byte("C.")); isChunk {
		in.chunks.add(upload{stream, crc32.ChecksumIEEE(id)})
		return m
	}

	var metadata struct {
		Upload string `json:"nuid"`
	}
	if !bytes.HasPrefix(rest, []byte("M.")) || json.Unmarshal(m.Payload, &metadata) != nil {
		return m
	}
	sent := in.chunks.take(upload{stream, crc32.ChecksumIEEE([]byte(metadata.Upload))})
	// A batch handles its own errors, and the stream would keep the field.
	inBatch := batch.IsFast(batch.OriginalReply(m.Reply, m.Header)) || header.Has(m.Header, header.BatchID)
	if sent == 0 || inBatch || !in.streamsCheckChunks() {
		return m
	}

	counted := *m
	counted.Header = header.Set(m.Header, header.ChunksSent, strconv.FormatUint(sent, 10))
	return &counted
}

// streamsCheckChunks reports whether the cluster version is one whose streams understand header.ChunksSent.
func (in *ingest) streamsCheckChunks() bool {
	if in.config.Enabled {
		return in.groups.Version().Has(rules.MetadataNeedsChunks)
	}
	// A server without JetStream has no catalog, and so knows the cluster version only from the others.
	return slices.ContainsFunc(in.peers.All(), func(p *peers.Peer) bool {
		return rules.Version(p.Hello.Speaks().Oldest).Has(rules.MetadataNeedsChunks)
	})
}
