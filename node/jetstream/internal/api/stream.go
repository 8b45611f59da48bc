package api

import (
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/readrules"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/model/stream"
	"weir/node/jetstream/internal/api/msgget"
)

// Stream is the reading side of a stream's state machine, as stream.Machine documents it. All of it is applied state at
// one index.
type Stream interface {
	msgget.Stream
	readrules.Stored
	// Config is the current configuration; it is not changed.
	Config() *jsapi.StreamConfig
	// ConfigVersion is the catalog's version number of Config.
	ConfigVersion() uint64
	// Version is that of the rules which the stream applies.
	Version() rules.Version
	// Applied is the index of the last applied entry of the stream's group.
	Applied() uint64
	// ErasedAt is the index of the latest entry that has erased the removed messages, or 0.
	ErasedAt() uint64
	// Deleted returns, ascending, up to limit sequences between the first and the last that have no message.
	Deleted(limit int) []uint64
	// Live returns a copy of the sequences that hold a message.
	Live() seqset.Set
	// BeginCensus starts to count the messages of the subjects that match a filter.
	BeginCensus(filter string, offset, limit int) *stream.Census
	// Preparer does long work on the stream in slices.
	Preparer() *stream.Preparer
	// Estimator tells what commands will cost.
	Estimator() *stream.Estimator
	// SourcePositions returns how far each source has been copied, as an archive records it.
	SourcePositions() (seqs map[string]uint64, times map[string]int64)
	// SequenceFloor returns the lowest sequence that a new message may get, or 0.
	SequenceFloor() uint64
	// FinishedJobs returns the jobs that only wait for a mirror or source, as an archive records them.
	FinishedJobs() []byte
	// SourceHistories returns which messages each source has taken, as an archive records it.
	SourceHistories() map[string][]byte
	// FollowedLineage returns the lineage of what a source copies or, for "", the mirror.
	FollowedLineage(source string) stream.Lineage
	// Epoch returns the time in which the stream has used no sequence twice.
	Epoch() stream.Epoch
	// Consumers returns the states of all consumers, ascending by name.
	Consumers() []*consumer.State
	// ConsumersFull reports whether a limit on the number of consumers keeps out a new one.
	ConsumersFull(config *jsapi.ConsumerConfig, limit int) bool
	// ConsumerByName returns the state of the consumer, nil when there is none.
	ConsumerByName(name string) *consumer.State
	// MQTT returns the sessions that the stream holds, or nil.
	MQTT() *mqtt.Table
	// CaptureOnce returns the inputs that writes have named, or nil if there are none.
	CaptureOnce() *stream.OnceCapture
	// Scale is that of its thresholds.
	Scale() consumer.Scale
}

var _ Stream = (*stream.Machine)(nil)
