// Package natsstore reads the files of nats-server 2.9 to 2.15 as the entries of an archive. They come from a data directory, compressed
// and encrypted or not, or from a backup made before 2.15, which is a compressed tar of the files of one stream.
//
// Blocks hold removed messages too, and only later files say which. So a stream is read twice: a Scan finds the sequences that exist, and a
// Cursor returns their messages. Either holds one file in memory at a time. Nothing is written, and all input is untrusted.
//
// Removals by a stream's limits are recorded only in its index, which is stale after a crash. Such messages are then returned, and the
// restore removes them again, as nats-server does when it starts.
//
//	directory.go, crypt.go     the files of a stream in a data directory
//	backup.go                  the same in a backup
//	block.go, index.go         the formats of messages and of their index
//	consumers.go, sources.go   the states of consumers, and the positions in sources
//	scan.go, cursor.go         the two passes
//	reconcile.go, interest.go  what indexes and consumers add to the first pass
package natsstore

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"strings"
	"time"

	"github.com/minio/highwayhash"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/spec/assert"
)

// Stream is a stream whose files have been scanned. They must not change while it is in use.
type Stream struct {
	// Config is the stored configuration, and Created the time at which the stream was created.
	Config  *jsapi.StreamConfig
	Created time.Time
	// State has Msgs, FirstSeq, LastSeq, LastTime, Consumers and SourceSeqs. Its Bytes is an upper bound.
	State archive.State
	// Consumers are in the order of their names, and include ephemeral ones. ConsumersCreated has their times of creation by name.
	Consumers        []archive.Consumer
	ConsumersCreated map[string]time.Time
	// Damage lists what could not be read. The rest of the stream can, so the caller must refuse the stream or report the loss.
	Damage []Damage
	// Doubts describe files that are missing or empty. A kill of nats-server can leave them so, but so can damage.
	Doubts []string
	// RemovedSince counts, by the index name of each source, the removed messages that are newer than the position in it. Any of them may
	// have come from there. It is empty for a backup.
	RemovedSince map[string]uint64

	open   func() files
	blocks []block
	live   seqset.Set
}

// WithoutMessages returns a shallow copy of the stream from which all messages are removed.
func (s *Stream) WithoutMessages() *Stream {
	emptied := *s
	emptied.live = seqset.Set{}
	emptied.count()
	return &emptied
}

// Damage is a part of a stream that cannot be read.
type Damage struct {
	// File is the name in the data directory or the backup.
	File string
	// First and Last enclose the sequences that are affected. Both are 0 if none is, and Last alone if the end is not known.
	First, Last uint64
	// Reason says what is wrong with the file.
	Reason string
	// Torn is set if no message is known to be lost, as after a crash in the middle of a write.
	Torn bool
}

// Error implements error.
func (d Damage) Error() string {
	switch {
	case d.First == 0:
		return fmt.Sprintf("%s: %s", d.File, d.Reason)
	case d.Last == 0:
		return fmt.Sprintf("%s: %s (sequences from %d)", d.File, d.Reason, d.First)
	}
	return fmt.Sprintf("%s: %s (sequences %d to %d)", d.File, d.Reason, d.First, d.Last)
}

// damageShown is how much of Stream.Damage one error spells out.
const damageShown = 10

// Err returns the Damage that is not Torn as one error, which is archive.ErrMalformed, or nil if there is none.
func (s *Stream) Err() error {
	var texts []string
	for _, d := range s.Damage {
		if !d.Torn {
			texts = append(texts, d.Error())
		}
	}

	if len(texts) == 0 {
		return nil
	}
	if more := len(texts) - damageShown; more > 0 {
		texts = append(texts[:damageShown], fmt.Sprintf("and %d more", more))
	}
	return malformed("damaged: " + strings.Join(texts, "; "))
}

// ErrKey is returned for an encrypted file that none of the keys opens.
var ErrKey = errors.New("it is encrypted with a key that is not given: set key or prev_key in the jetstream block as for nats-server")

// malformed is an error in the content of a file, as opposed to a failure to read it.
type malformed string

// Error implements error.
func (m malformed) Error() string { return string(m) }

// Unwrap returns archive.ErrMalformed.
func (malformed) Unwrap() error { return archive.ErrMalformed }

// files iterates over the files of one stream. The configuration comes first, and blocks ascend.
type files interface {
	// next advances to a file and returns its name in the stream's directory, or io.EOF.
	next() (string, error)
	// read returns its decrypted content, which is valid until the next read.
	read() ([]byte, error)
}

// The names in the directory of a stream or consumer.
const (
	configFile   = "meta.inf"
	sumFile      = "meta.sum"
	keyFile      = "meta.key"
	indexFile    = "index.db"
	sourcesFile  = "sources.db"
	progressFile = "o.dat"
	blocksDir    = "msgs"
	purgedDir    = "__new_msgs__"
	consumersDir = "obs"
	batchesDir   = "batches"
)

const (
	// blockBytesMax bounds a block. nats-server begins a new one at 8 MiB; its first releases did at 64 MiB.
	blockBytesMax = 72 << 20
	// fileBytesMax bounds the other files. The largest is the index, which lists all subjects.
	fileBytesMax = 2<<30 - 1
	// sumBytes is the size of a checksum.
	sumBytes = 8
)

// newHash returns the checksum that nats-server uses for what it calls name.
func newHash(name string) hash.Hash64 {
	key := sha256.Sum256([]byte(name))
	h, err := highwayhash.New64(key[:])
	assert.True(err == nil, "SHA-256 has the size of a HighwayHash key")
	return h
}

func checksum(name string, data []byte) []byte {
	h := newHash(name)
	h.Write(data)
	return h.Sum(nil)
}
