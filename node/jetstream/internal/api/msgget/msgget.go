// Package msgget reads stored messages for STREAM.MSG.GET and DIRECT.GET: a single message, a batch, or the last message of
// each of many subjects.
//
// Long searches and large answers are spread over several engine steps and charged to the account. A message that cannot be
// read is reported as an error, never as absent.
package msgget

import (
	"weir/disk/msgstore"
	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/readrules"
	"weir/model/stream"
	"weir/model/stream/query"
	"weir/node/internal/fairshare"
	"weir/spec/ident"
)

// Node is the part of the server that a Get uses. Package api documents the methods.
type Node interface {
	Fetch(group ident.Group, seq uint64, done func(m *msgstore.Msg, err error))
	Later(account string, bytes int, then func()) bool
	Turn(account string) bool
	Charge(account string, work cost.Work)
	Reply(account string, subject, header, body []byte)
	HasInterest(account string, subject []byte) bool
}

// Source gives access to the applied state of streams.
type Source interface {
	// Barrier calls then once that state is recent enough for the request, or with the reason why this cannot be known.
	Barrier(entry *meta.Stream, then func(*jsapi.Error))
	// Stream returns the state of a stream, or the reason why it is not available. It is valid during the current step.
	Stream(entry *meta.Stream) (Stream, *jsapi.Error)
	// ForwardIfMoved hands a request to the stream's leader if this server no longer has the stream, and reports whether it did. The
	// request starts over there, so no part of its answer may have been sent.
	ForwardIfMoved(entry *meta.Stream, r *jsapi.MsgGetRequest) bool
	// ForwardIfDeposed does the same whenever another server leads the stream, even if this server still has a replica.
	ForwardIfDeposed(entry *meta.Stream, r *jsapi.MsgGetRequest) bool
	// Reader returns the value for Get.Reader, which can depend on the state of the stream. Stream must have succeeded in this step.
	// Unless ready is set, that state has yet to be searched further, and the request must ask again later.
	Reader(entry *meta.Stream) (_ *readrules.Rules, ready bool)
	// Hidden returns the refusal of a message that may have been stored after Reader was asked, or "" if the request may have it.
	Hidden(subject string) (refusal string)
	// Denied reports that Get.Reader does not allow a direct get.
	Denied(reason string)
	// Panicked reports a panic during a read of that state, while its stack is still there.
	Panicked(cause any)
	// Answered reports that a direct get for one message has sent that message, or that there is none. No callback of the request is
	// outstanding, so the Get and the memory of its subjects may serve another request from now on.
	Answered()
}

// Shared is what all requests of a server share.
type Shared struct {
	Node Node
	// Batches limits the batches in progress.
	Batches fairshare.Gate

	header []byte // memory for the header of a response; nil while a response is being sent
}

// Params describe a request.
type Params struct {
	// Entry is the stream to read.
	Entry *meta.Stream
	// Reader says which messages the requester may read; nil allows all.
	Reader *readrules.Rules
	// ReplyTo is the subject for the answers to a direct get.
	ReplyTo []byte
	// BytesMax is the default and the limit for the size of a batch.
	BytesMax int
	// RequestBytes is the size of the request, which stays in memory until it is answered.
	RequestBytes int
}

// Get serves one request at a time. Call Begin, and then Direct, DirectLast or One.
type Get struct {
	*Shared
	Source Source
	progress

	// A method value allocates, so those that every direct get needs are made once.
	onBarrier func(*jsapi.Error)
	onFetched func(*msgstore.Msg, error)
	onPicked  func(stream.Meta, msgstore.Msg, *jsapi.Error)
}

// progress is the state of the current request.
type progress struct {
	Params
	request  jsapi.MsgGetRequest // of a direct get
	key      []byte              // the subject of DirectLast, which becomes request.LastFor behind the barrier
	pick     pick
	attempts int  // how often a message was removed while it was being read
	running  bool // the request has passed Batches
	sentAny  bool // a batch has sent a message
}

// New returns a Get that reads from a source.
func New(shared *Shared, source Source) *Get {
	g := &Get{Shared: shared, Source: source}
	g.onBarrier, g.onFetched, g.onPicked = g.passedBarrier, g.pick.fetched, g.sendPicked
	return g
}

// Begin starts a request. The previous one, if any, must have reached Source.Answered or the callback of One, from which Begin may be called.
func (g *Get) Begin(p Params) {
	g.progress = progress{}
	g.Params = p
}

// end lets go of all that the request refers to, and offers g for the next one. The caller and those above it must not use g afterwards.
func (g *Get) end() {
	g.progress = progress{}
	g.Source.Answered()
}

// Stream finds the messages of a stream. Patterns have to be valid.
type Stream interface {
	// State is the state without Subjects and Deleted.
	State() jsapi.StreamState
	// Get returns what is known of a message besides its bytes.
	Get(seq uint64) (stream.Meta, bool)
	// Intern returns a subject as a string. It allocates only if no message has that subject.
	Intern(subject []byte) string
	// Search continues a search for one message and reports whether it is complete.
	Search(s *query.Search, budget int) bool
	// NextBySubject returns the first message at or after seq that matches the pattern.
	NextBySubject(pattern string, seq uint64) (stream.Meta, bool)
	// SeqAtTime returns the first sequence stored at or after the time, one more than the last when there is none.
	SeqAtTime(unixNanos int64) uint64
	// CountFrom returns the number of messages at or after seq that match the pattern.
	CountFrom(pattern string, seq uint64) uint64
	// SearchLast continues a search for the last messages of many subjects and reports whether it is complete.
	SearchLast(s *query.LastSearch, budget int) bool
	// Scale is 0, except in simulations that divide searches into smaller steps.
	Scale() consumer.Scale
}

// attemptsMax bounds how often a get looks for its message again.
const attemptsMax = 100

// again reports whether to repeat a search whose result was removed while being read. Another message may match now, so "not found" would
// be wrong.
func (g *Get) again() bool {
	g.attempts++
	return g.attempts <= attemptsMax
}

// statusDefect answers a request whose read panicked.
const statusDefect = "500 Internal Error, See The Log Of The Server"

// Conflicting reports whether the members that select one message exclude each other.
func Conflicting(r *jsapi.MsgGetRequest) bool {
	return r.Seq > 0 && (r.LastFor != "" || r.StartTime != nil) || r.LastFor != "" && (r.StartTime != nil || r.NextFor != "")
}

// Defect returns the error for a request whose read panicked.
func Defect() *jsapi.Error {
	return jsapi.CodeStreamGeneralError.With("internal error, see the log of the server")
}

// guarded runs read, which must not change shared state, and reports whether it returned without a panic.
func (g *Get) guarded(read func()) (ok bool) {
	defer func() {
		if !ok {
			g.Source.Panicked(recover())
		}
	}()
	read()
	return true
}

// enter starts a batch once the account may run another one and it is the account's turn.
func (g *Get) enter(start func(Stream)) {
	if !g.Batches.Enter(g.Entry.Account, g.RequestBytes, func() {
		g.running = true
		g.Node.Charge(g.Entry.Account, cost.Send) // or a backlog of empty batches would run in one step
		g.inTurn(start)
	}) {
		g.overloaded()
	}
}

// leave lets the next batch start. It does nothing for other requests.
func (g *Get) leave() {
	if g.running {
		g.running = false
		g.Batches.Leave(g.Entry.Account)
	}
}

// inTurn continues a direct get at once if it is the account's turn, and otherwise later.
func (g *Get) inTurn(then func(Stream)) {
	if !g.Node.Turn(g.Entry.Account) {
		g.later(then)
	} else if s, ok := g.stream(); ok {
		then(s)
	}
}

// later continues a direct get in a later step, unless the account has too much waiting or the stream is gone by then.
func (g *Get) later(then func(Stream)) {
	bytes := g.RequestBytes
	if g.running {
		bytes = 0 // already bounded by Batches
	}
	if !g.Node.Later(g.Entry.Account, bytes, func() {
		if s, ok := g.stream(); ok {
			then(s)
		}
	}) {
		g.overloaded()
	}
}

func (g *Get) overloaded() { g.status("503 " + jsapi.CodeInsufficientResources.Err().Description) }

// stream returns the state of the stream, or else forwards a direct get or ends it with a status.
func (g *Get) stream() (Stream, bool) {
	s, err := g.Source.Stream(g.Entry)
	switch {
	case err == nil:
	case !g.sentAny && g.Source.ForwardIfMoved(g.Entry, &g.request):
		g.leave()
	default:
		g.status("500 " + err.Description)
	}
	return s, err == nil
}
