// Package batch gathers the messages of atomic batches until their publishers commit them (ADR-50), and reads the reply
// subjects of fast batches.
//
// Batches are staged in the leader's memory only, since nothing is promised before the commit, which is one log command. After a restart or
// a leader change, publishers of open batches get an "incomplete" error.
package batch

import (
	"strconv"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/spec/ident"
)

// Limits bound the batches of a server. Zero fields mean the defaults.
type Limits struct {
	// PerStream bounds the open batches of one stream, Total those of the server.
	PerStream, Total int
	// Messages bounds the messages of one atomic batch.
	Messages int
	// Bytes bounds the messages of all open atomic batches, in memory.
	Bytes int
	// IdleNanos is for how long a batch stays open without a message.
	IdleNanos int64
}

// The defaults of Limits, those of the reference server.
const (
	AtomicPerStreamDefault = 50
	AtomicTotalDefault     = 1000
	FastTotalDefault       = 50_000
	MessagesDefault        = 1000
	IdleNanosDefault       = int64(10e9)
)

const (
	// BytesMax bounds the messages of one atomic batch: it has to fit into one entry of the log.
	BytesMax = 64 << 20
	// TotalBytesDefault is the default of Limits.Bytes.
	TotalBytesDefault = 256 << 20
	// idBytesMax is the longest id of a batch.
	idBytesMax = 64
)

// Idle is for how long a batch stays open without a message, in nanoseconds.
func (l *Limits) Idle() int64 { return or(l.IdleNanos, IdleNanosDefault) }

// FastTotal bounds the open fast batches of the server.
func (l *Limits) FastTotal() int { return or(l.Total, FastTotalDefault) }

func or[N int | int64](n, otherwise N) N {
	if n > 0 {
		return n
	}
	return otherwise
}

// The reasons for which a batch is abandoned, as advisories name them.
const (
	Timeout     = "timeout"
	Large       = "large"
	Incomplete  = "incomplete"
	Unsupported = "unsupported"
)

// Outcome is the result of staging one message.
type Outcome struct {
	// Refused is the error for the publisher, or nil if the message was accepted.
	Refused *jsapi.Error
	// Abandoned is the reason for which the batch ended without a commit; "" when it did not.
	Abandoned string
	// Members are the messages of a batch that is to be committed, in the form of command.AppendMember; nil for other
	// messages. The caller owns them.
	Members []byte
}

// key identifies a batch.
type key struct {
	stream ident.Group
	id     string
}

// place is a batch and the account that it is charged to; see Owner.
type place struct {
	key
	account string
}

// open is a batch that has not been committed.
type open struct {
	place
	members []byte
	// last is the position of the last message, lastStart where it begins in members.
	last      uint64
	lastStart int
	// until is when the batch is abandoned, monotone nanoseconds.
	until int64
	// older and newer are the neighbours in the order of until.
	older, newer *open
}

// Stage holds the open atomic batches of a server.
type Stage struct {
	limits    Limits
	batches   map[key]*open
	perStream map[ident.Group]int
	// shares is the usage of each account with open batches; bytes is the total.
	shares map[string]*share
	bytes  int
	// oldest and newest are the ends of the expiry list. All batches have the same timeout, so each message moves its batch to the end.
	oldest, newest *open
}

// NewStage returns a stage without batches.
func NewStage(limits Limits) *Stage {
	return &Stage{limits: limits, batches: map[key]*open{}, perStream: map[ident.Group]int{}, shares: map[string]*share{}}
}

// SetLimits replaces the limits. They apply to open batches from their next message on.
func (s *Stage) SetLimits(limits Limits) { s.limits = limits }

// Take adds a message to its batch, at the monotone time now. id is the value of its Nats-Batch-Id field; the message is
// copied.
func (s *Stage) Take(now int64, of Owner, id []byte, m *bridge.Message) Outcome {
	if len(id) > idBytesMax {
		return Outcome{Refused: jsapi.CodeAtomicPublishInvalidBatchID.Err()}
	}
	seq, err := strconv.ParseUint(string(header.Get(m.Header, header.BatchSequence)), 10, 64)
	if err != nil {
		return Outcome{Refused: jsapi.CodeAtomicPublishMissingSeq.Err()}
	}
	commit := header.Get(m.Header, header.BatchCommit)
	ends := string(commit) == "eob"
	b, refused := s.batchOf(now, place{key{of.Stream, string(id)}, of.Account}, s.size(seq, ends), seq)
	if refused != nil {
		return Outcome{Refused: refused}
	}
	hdr := m.Header
	if commit != nil && !ends && string(commit) != "1" {
		s.remove(b)
		return Outcome{Refused: jsapi.CodeAtomicPublishInvalidBatchCommit.Err()}
	}
	if ends && header.Has(hdr, header.Once) {
		s.remove(b)
		return Outcome{Refused: jsapi.CodeOnceInvalid.With("the end marker of a batch is not stored; set the header on a message of the batch")}
	}
	if level := header.Get(hdr, header.RequiredAPILevel); len(level) > 0 {
		if !SupportsLevel(level) {
			return s.abandon(b, Unsupported, jsapi.CodeRequiredApiLevel.Err())
		}
		hdr = header.Delete(hdr, header.RequiredAPILevel)
	}
	if seq != b.last+1 || b.until <= now || ends && seq == 1 {
		return s.abandon(b, Incomplete, jsapi.CodeAtomicPublishIncompleteBatch.Err())
	}
	bytes := len(m.Subject) + len(hdr) + len(m.Payload)
	switch {
	case s.size(seq, ends) > s.messagesMax():
		return s.abandon(b, Large, s.tooLarge())
	case !ends && len(b.members)+bytes > BytesMax: // an end-of-batch marker is not stored
		return s.abandon(b, Large, jsapi.CodeAtomicPublishTooLargeBatch.With(strconv.Itoa(BytesMax)+" bytes"))
	case !Fits(s.shareOf(b.account).bytes, s.bytes, bytes, or(s.limits.Bytes, TotalBytesDefault)): // counts for every message: batches grow after they were opened
		return s.abandon(b, Large, jsapi.CodeAtomicPublishTooManyInflight.Err())
	}
	b.last = seq
	if !ends {
		s.add(b, m, hdr)
	} else {
		s.markLast(b)
	}
	if commit == nil {
		s.unlink(b)
		s.link(b, now)
		return Outcome{}
	}
	s.remove(b)
	return Outcome{Members: b.members}
}

// batchOf returns the batch, which its first message opens.
func (s *Stage) batchOf(now int64, at place, size, seq uint64) (*open, *jsapi.Error) {
	k := at.key
	if b := s.batches[k]; b != nil {
		return b, nil
	}
	switch {
	case seq != 1 && size > s.messagesMax():
		return nil, s.tooLarge()
	case seq != 1:
		return nil, jsapi.CodeAtomicPublishIncompleteBatch.Err()
	case s.perStream[k.stream] >= or(s.limits.PerStream, AtomicPerStreamDefault),
		!Fits(s.shareOf(at.account).batches, len(s.batches), 1, or(s.limits.Total, AtomicTotalDefault)):
		return nil, jsapi.CodeAtomicPublishTooManyInflight.Err()
	}
	b := &open{place: at}
	s.batches[k] = b
	s.perStream[k.stream]++
	s.use(b, 1, 0)
	s.link(b, now)
	return b, nil
}

// link moves a batch to the end of the expiry list.
func (s *Stage) link(b *open, now int64) {
	b.until, b.older, b.newer = now+s.limits.Idle(), s.newest, nil
	if s.newest != nil {
		s.newest.newer = b
	} else {
		s.oldest = b
	}
	s.newest = b
}

func (s *Stage) unlink(b *open) {
	if b.older != nil {
		b.older.newer = b.newer
	} else {
		s.oldest = b.newer
	}
	if b.newer != nil {
		b.newer.older = b.older
	} else {
		s.newest = b.older
	}
}

// size returns the number of messages in a batch including the one at seq, unless that is only an end-of-batch marker.
func (s *Stage) size(seq uint64, ends bool) uint64 {
	if ends {
		return max(seq, 1) - 1
	}
	return seq
}

func (s *Stage) messagesMax() uint64 { return uint64(or(s.limits.Messages, MessagesDefault)) }

func (s *Stage) tooLarge() *jsapi.Error {
	return jsapi.CodeAtomicPublishTooLargeBatch.With(strconv.FormatUint(s.messagesMax(), 10))
}

func (s *Stage) add(b *open, m *bridge.Message, hdr []byte) {
	b.lastStart = len(b.members)
	b.members = command.AppendMember(b.members, m.Subject, hdr, m.Payload)
	s.use(b, 0, len(b.members)-b.lastStart)
}

// markLast adds the commit header to the last message of a batch that was ended by a separate marker.
func (s *Stage) markLast(b *open) {
	last := command.Command{Atomic: command.Atomic{Members: b.members[b.lastStart:]}}
	r := last.Members()
	subject, hdr, payload, _ := r.Next()
	marked := command.AppendMember(nil, subject, header.Append(hdr, header.BatchCommit, "1"), payload)
	s.use(b, 0, len(marked)-len(b.members[b.lastStart:]))
	b.members = append(b.members[:b.lastStart], marked...)
}

func (s *Stage) abandon(b *open, reason string, refused *jsapi.Error) Outcome {
	s.remove(b)
	return Outcome{Refused: refused, Abandoned: reason}
}

func (s *Stage) remove(b *open) {
	s.unlink(b)
	delete(s.batches, b.key)
	s.use(b, -1, -len(b.members))
	s.perStream[b.key.stream]--
	if s.perStream[b.key.stream] == 0 {
		delete(s.perStream, b.key.stream)
	}
}

// Drop forgets the batches of a stream that is not led here any more.
func (s *Stage) Drop(stream ident.Group) {
	if s.perStream[stream] == 0 {
		return
	}
	for k, b := range s.batches { // order-free: each is removed on its own
		if k.stream == stream {
			s.remove(b)
		}
	}
}

// Deadline returns the monotonic time of the next expiry, or 0 if no batch is open.
func (s *Stage) Deadline() int64 {
	if s.oldest == nil {
		return 0
	}
	return s.oldest.until
}

// Expire abandons the batches without a message for too long, and calls abandoned for each.
func (s *Stage) Expire(now int64, abandoned func(stream ident.Group, id string)) {
	for s.oldest != nil && s.oldest.until <= now {
		b := s.oldest
		s.remove(b)
		abandoned(b.key.stream, b.key.id)
	}
}

// SupportsLevel reports whether the server has the API level that a Nats-Required-Api-Level field asks for.
func SupportsLevel(level []byte) bool {
	n, err := strconv.Atoi(string(level))
	return err == nil && n <= jsapi.APILevel
}
