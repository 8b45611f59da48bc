package graph

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"weir/model/subject"
)

// never is the time of what has not happened. All times are virtual nanoseconds on the clients' side.
const never = math.MaxInt64

// period is the time in which something was in force. A request takes effect between its first attempt and its confirmation, so each end
// is an interval.
type period struct {
	mayBegin, begun int64
	mayEnd, ended   int64
}

// requested returns the period of something that has just been asked for.
func requested(now int64) period {
	return period{mayBegin: now, begun: never, mayEnd: never, ended: never}
}

// current reports whether its end has not been asked for.
func (p *period) current() bool { return p.mayEnd == never }

// message is a published message. Its subject is ROOT.KEY.x. Transforms insert a token after KEY and filters look no further than KEY, so
// a filter selects a message or not whatever has happened to its subject.
type message struct {
	id      int
	subject string
	sentAt  int64
}

// selectedBy reports whether one of the filters matches. No filter matches everything.
func (m *message) selectedBy(filters []string) bool {
	return len(filters) == 0 || slices.ContainsFunc(filters, func(f string) bool { return subject.Matches(m.subject, f) })
}

// stored is a message as it was read from a stream.
type stored struct {
	*message
	seq uint64
	// source is the field Nats-Stream-Source, if a source of this stream has copied the message.
	source sourceField
}

// sourceField says where a source has copied a message from.
type sourceField struct {
	selection
	identity string
	seq      uint64
}

// selection identifies a source among those of a stream.
type selection struct {
	origin, filters      string
	external, transforms bool
}

// arrival is a message that a stream has taken, or has to take.
type arrival struct {
	*message
	// seq is its sequence; 0 if that is not known.
	seq uint64
	// shownAs is the sequence at which a read has first found it, if seq is not known. The stream may have it more than once.
	shownAs uint64
	// from is the stream that a source has to copy it from; "" otherwise.
	from string
	// why completes "the stream should have it because".
	why string
}

// stream is the history of one incarnation of a stream, from its creation to its deletion. A restore continues the incarnation that was
// backed up.
type stream struct {
	period
	owner   *owner
	configs []*streamVersion
	// doubted are configurations that were refused in the end, and may have been in force all the same.
	doubted []*streamVersion
	// unanswered is the configuration that the owner is asking for, or nil. It may be in force already.
	unanswered *streamVersion
	links      []*link
	// consumers are those of the owner, also the deleted ones.
	consumers []*consumer
	// arrivals are the messages that were acknowledged or read.
	arrivals []arrival
	// removed holds the messages that the owner has asked to purge or delete. Messages that may have arrived until clearedAt may have been
	// removed as well, by a request whose reach is not known.
	removed   map[*message]bool
	clearedAt int64
	// restoredAt is when its last restore was confirmed; never while one is awaited, and 0 without one.
	restoredAt int64
	// archivedThrough is the last sequence of the shortest of its backups.
	archivedThrough uint64
	// missed holds, for the arrivals that are gone, the first read that lacked them.
	missed map[*message]reading
	// unknown is set if the owner could not find out whether its origins, its retention or its seal were changed. No rule applies then.
	unknown bool

	// The rest is what the last read found.
	messages []stored
	reading
	identity string
	listed   []listedConsumer
	// fired is set if it holds a message that a schedule has fired.
	fired bool
	// blocked is set if its own configuration keeps it from copying.
	blocked bool
}

// streamVersion is a configuration of a stream, as far as the rules need it.
type streamVersion struct {
	period
	Subjects      []string        `json:"subjects"`
	Retention     string          `json:"retention"`
	Storage       string          `json:"storage"`
	Discard       string          `json:"discard"`
	MaxMsgs       int64           `json:"max_msgs"`
	MaxPerSubject int64           `json:"max_msgs_per_subject"`
	MaxBytes      int64           `json:"max_bytes"`
	MaxAge        time.Duration   `json:"max_age"`
	MarkerTTL     time.Duration   `json:"subject_delete_marker_ttl"`
	Mirror        *sourceConfig   `json:"mirror"`
	Sources       []*sourceConfig `json:"sources"`
	NoAck         bool            `json:"no_ack"`
	Sealed        bool            `json:"sealed"`
	DenyPurge     bool            `json:"deny_purge"`
	DenyDelete    bool            `json:"deny_delete"`
	Rollups       bool            `json:"allow_rollup_hdrs"`
	Schedules     bool            `json:"allow_msg_schedules"`
}

// The retention policies.
const (
	limits    = "limits"
	interest  = "interest"
	workQueue = "workqueue"
)

// origins returns the mirror or the sources.
func (v *streamVersion) origins() []*sourceConfig {
	if v.Mirror != nil {
		return []*sourceConfig{v.Mirror}
	}
	return v.Sources
}

func (s *stream) config() *streamVersion { return s.configs[len(s.configs)-1] }

// ever reports whether a configuration that may have been in force at or after a time has a property.
func (s *stream) ever(since int64, has func(*streamVersion) bool) bool {
	counts := func(v *streamVersion) bool { return v.ended >= since && has(v) }
	return slices.ContainsFunc(s.configs, counts) || slices.ContainsFunc(s.doubted, counts) || s.unanswered != nil && has(s.unanswered)
}

// mayHaveCopied reports whether the stream may ever have had a mirror or source.
func (s *stream) mayHaveCopied() bool {
	return len(s.links) > 0 || s.unanswered != nil && len(s.unanswered.origins()) > 0
}

// wasMirror reports whether the stream was created as a mirror.
func (s *stream) wasMirror() bool { return s.configs[0].Mirror != nil }

// removesAcked reports whether acknowledgements may ever have removed its messages.
func (s *stream) removesAcked() bool {
	return s.ever(0, func(v *streamVersion) bool { return v.Retention != limits })
}

// emptiedSince reports whether it is a memory stream whose server has restarted since a time.
func (s *stream) emptiedSince(t int64) bool {
	return s.config().Storage == "memory" && s.owner.graph.env.LastRestart() >= max(t, 1)
}

// earliest returns the first time at which a message can have reached the stream.
func (s *stream) earliest(m *message) int64 { return max(m.sentAt, s.mayBegin) }

// sourceConfig is the configuration of a mirror or source, as far as the rules need it.
type sourceConfig struct {
	Name       string `json:"name"`
	StartSeq   uint64 `json:"opt_start_seq"`
	Filter     string `json:"filter_subject"`
	Transforms []struct {
		Source      string `json:"src"`
		Destination string `json:"dest"`
	} `json:"subject_transforms"`
	External *struct{} `json:"external"`
}

// filters returns the sorted filters; none selects everything.
func (c *sourceConfig) filters() (filters []string) {
	if c.Filter != "" {
		filters = append(filters, c.Filter)
	}
	for _, t := range c.Transforms {
		filters = append(filters, t.Source)
	}
	slices.Sort(filters)
	return filters
}

// selection returns the source as Nats-Stream-Source shows it.
func (c *sourceConfig) selection() selection {
	filters := cmp.Or(strings.Join(c.filters(), "\f"), ">")
	return selection{origin: c.Name, filters: filters, external: c.External != nil, transforms: len(c.Transforms) > 0}
}

// sameSource reports whether an update from c to other keeps the source and its position.
func (c *sourceConfig) sameSource(other *sourceConfig) bool {
	return c.Name == other.Name && c.Filter == other.Filter && slices.Equal(c.Transforms, other.Transforms) &&
		(c.External == nil) == (other.External == nil)
}

// link is the history of a mirror, or of one source.
type link struct {
	period
	config *sourceConfig
	copy   *stream
	origin *owner
	// startSeq is the highest opt_start_seq that it has had.
	startSeq uint64
	// inheritedAt is until when an earlier copy of the same name may have acknowledged messages through the same sourcing consumer.
	inheritedAt int64
	// steadySince is since when the copy has existed with this link without interruption; never while it does not.
	steadySince int64
	// fedSince is since when the origin is known to have a sourcing consumer for it; never if that is not known.
	fedSince int64
	// unfedAt is when the origin was first seen to have got interest retention without such a consumer, or 0.
	unfedAt int64
}

// consumer is the history of a consumer that an owner has created.
type consumer struct {
	period
	name    string
	config  object
	configs []*consumerVersion
	// acked holds the messages for which an ack was sent, ackedThrough the highest sequence of a cumulative one.
	acked        map[*message]bool
	ackedThrough uint64
	// unknown is set if the owner could not find out whether an update was made.
	unknown bool
	// asked is set once messages were requested.
	asked bool
	// withheld says, by sequence, why a message must not be delivered again.
	withheld map[uint64]string
}

// consumerVersion is a configuration of a consumer, as far as the rules need it.
type consumerVersion struct {
	period
	AckPolicy      string            `json:"ack_policy"`
	DeliverPolicy  string            `json:"deliver_policy"`
	DeliverSubject string            `json:"deliver_subject"`
	Filter         string            `json:"filter_subject"`
	Filters        []string          `json:"filter_subjects"`
	AckWait        time.Duration     `json:"ack_wait"`
	Backoff        []time.Duration   `json:"backoff"`
	MaxDeliver     int               `json:"max_deliver"`
	Memory         bool              `json:"mem_storage"`
	Groups         []string          `json:"priority_groups"`
	Metadata       map[string]string `json:"metadata"`
}

// filters returns the sorted filters; none selects everything.
func (v *consumerVersion) filters() []string {
	if v.Filter != "" {
		return []string{v.Filter}
	}
	return slices.Sorted(slices.Values(v.Filters))
}

// waitsBriefly reports whether the ack wait is another than the default, which owners only ever shorten.
func (v *consumerVersion) waitsBriefly() bool { return v.AckWait != 0 || len(v.Backoff) > 0 }

// listedConsumer is an element of CONSUMER.LIST.
type listedConsumer struct {
	Name   string          `json:"name"`
	Config consumerVersion `json:"config"`
}

// copyName returns the stream that copies through the consumer, or "" if it is no sourcing consumer.
func (c *listedConsumer) copyName() string {
	if c.Config.AckPolicy != "flow_control" {
		return ""
	}
	return c.Config.Metadata["_nats.src.stream"] + c.Config.Metadata["_nats.mirror.stream"]
}

// feeds reports whether it is the sourcing consumer that a link needs.
func (c *listedConsumer) feeds(l *link) bool {
	return c.copyName() == l.copy.owner.name && slices.Equal(c.Config.filters(), l.config.filters())
}
