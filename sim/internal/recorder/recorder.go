// Package recorder makes histories of what the clients of scenarios do with streams. It reads their requests, answers and deliveries,
// and sends nothing.
//
// It also looks into the servers: at the catalog, for the stream and the limits that a request meets, and at the stored messages, for the
// effects of unanswered requests and for writers that it does not see. No answer is ever corrected from there.
//
// These histories are weaker than those of the plan's streams. They have no read-back, a message without a recorded publish counts as
// published when a server stored it, and a queue with a consumer that is not recorded may lose any message at any time.
package recorder

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strings"

	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/sim/internal/invariant"
	"weir/spec/ident"
)

// The reasons why operations are not searched, as a summary names them.
const (
	// Copies are mirrors, and streams that have both sources and interest retention.
	Copies = "mirror or source"
	// Schedules covers what follows the first schedule in a stream.
	Schedules = "schedules"
	// OtherFeature covers subject transforms, first_seq, asynchronous persistence, sealing, a purge beyond the end, and the uses of
	// Weir-Once that the model lacks.
	OtherFeature = "other stream features"
	// Changed covers what follows a request that deletes or restores a stream, or changes its retention, discard, max_age or max_bytes.
	Changed = "stream changed or replaced"
	// OtherWriters covers the streams of MQTT, streams with a sequence that nobody is known to have written, and what scenarios read from
	// the plan's streams.
	OtherWriters = "unrecorded writers"
	// OtherForms covers gets of several messages or by time, fast batches, and requests that share a reply subject.
	OtherForms = "unrecorded answers"
	// DataLoss covers streams after a blackout, a rescue or the return of an old volume, on a single server with a corrupted disk, and in
	// the memory of a single replica that has restarted.
	DataLoss = "injected data loss"
)

// Run holds the recorders of a run. The zero value has none.
type Run struct {
	// Deliveries counts all that clients have received, whether or not a history has them.
	Deliveries int

	sites []*Site
	// consumedUnseen has the names of the streams with consumers that are not recorded, such as those of mirrors.
	consumedUnseen map[string]bool
}

// Site records the streams of one server or cluster.
type Site struct {
	// Linked is the site at the other end of leaf links, or nil.
	Linked *Site

	run     *Run
	domain  string
	world   World
	checker *invariant.Checker
	streams []*Stream
	byName  map[[2]string]*Stream // by account and name
	stored  map[ident.Group]*contents
	// waiting has the requests with reply subjects of their own, by user and subject. It has nil for a subject that was used twice.
	waiting map[[2]string]*Call
}

// World is what a recorder needs of the simulation.
type World interface {
	Now() int64
	Boots() int
	Damaged(concerns func(stream string) bool) bool
}

// Stream is the history of one stream.
type Stream struct {
	// Name is unique in the run.
	Name   string
	Limits Limits
	// Counts are the limits with which the stream began, and Window is its shortest duplicate window.
	Counts  history.Limits
	Window  int64
	Records []history.Record
	// StoredAt has the sequences of the unanswered publishes in Records, by their IDs. It has a refused publish if no other one
	// explains a stored message.
	StoredAt map[uint64]uint64
	// RemovedAfter is as in check.Rules.
	RemovedAfter map[uint64]uint64
	// Numbers has the deliveries to which the rules of consumers apply, by their IDs.
	Numbers map[uint64]Numbers
	// Recorded counts the publishes and reads that the history stands for, and LeftOut the others by their reason.
	Recorded int
	LeftOut  map[string]int

	site *Site
	// ended is why the recording has stopped, or "". The servers had reached the sequence storedAtEnd by then.
	ended         string
	storedAtEnd   uint64
	account, name string
	group         ident.Group
	version       uint64
	// volatile says that a restart may empty the stream. boots is World.Boots when the recorder first saw the stream.
	volatile, allowsSchedules bool
	boots                     int
	// hasInputs says that a publish has had the header Weir-Once.
	hasInputs bool
	// counts has Counts, and the other limits that updates have asked for.
	counts   []history.Limits
	contents []content // of each record

	// batchIDs numbers the atomic batches, and members has the positions of their publishes.
	batchIDs map[string]uint64
	members  map[history.Member][]int

	consumers     []*consumer
	consumerNamed map[string]*consumer
	acks          map[uint64][]*ack // by sequence
}

// Limits are the parts of a stream's configuration that must stay the same during a history; 0 is no limit.
type Limits struct {
	MaxBytes, MaxAge int64
	Retention        jsapi.RetentionPolicy
	Discard          models.Discard
	// refusedAbove is max_msgs_per_subject with discard_new_per_subject, which an update does not apply to the stored messages.
	refusedAbove                      int64
	hasCounters, ignoresCopiedRollups bool
}

// AcksRemove reports whether the stream is a work queue or has interest retention.
func (l Limits) AcksRemove() bool { return l.Retention != jsapi.LimitsRetention }

// Add returns a recorder for the servers of a JetStream domain.
func (r *Run) Add(domain string, w World, checker *invariant.Checker) *Site {
	s := &Site{
		run: r, domain: domain, world: w, checker: checker,
		byName: map[[2]string]*Stream{}, stored: map[ident.Group]*contents{}, waiting: map[[2]string]*Call{},
	}
	if r.sites == nil {
		r.consumedUnseen = map[string]bool{}
	}
	r.sites = append(r.sites, s)

	onStored, onRemoved := checker.OnStored, checker.OnRemoved
	checker.OnStored = func(group ident.Group, stored *effect.Effect) {
		s.noteStored(group, stored)
		if onStored != nil {
			onStored(group, stored)
		}
	}
	checker.OnRemoved = func(group ident.Group, removed *effect.Effect) {
		s.noteRemoved(group, removed)
		if onRemoved != nil {
			onRemoved(group, removed)
		}
	}
	return s
}

func checksum(data []byte) uint32 { return crc32.ChecksumIEEE(data) }

// streamNamed returns the history of a name, whether or not such a stream exists now.
func (s *Site) streamNamed(account, name string) *Stream {
	st := s.byName[[2]string{account, name}]
	if st == nil {
		st = &Stream{
			LeftOut: map[string]int{}, Numbers: map[uint64]Numbers{}, site: s, account: account, name: name,
			batchIDs: map[string]uint64{}, members: map[history.Member][]int{}, consumerNamed: map[string]*consumer{}, acks: map[uint64][]*ack{},
		}
		s.streams, s.byName[[2]string{account, name}] = append(s.streams, st), st
	}
	s.refresh(st)
	return st
}

// capturing returns the stream that stores a subject, or nil. s may be nil.
func (s *Site) capturing(account, subject string) *meta.Stream {
	if s == nil {
		return nil
	}
	catalog := s.checker.NewestCatalog()
	if catalog == nil {
		return nil
	}
	return catalog.ByGroup(catalog.StreamOf(account, []byte(subject)))
}

// refresh compares what is known of a stream with the catalog and the servers.
func (s *Site) refresh(st *Stream) {
	s.readCatalog(st)
	if st.volatile && s.world.Boots() != cmp.Or(st.stored().boots, st.boots) {
		st.leaveOut(DataLoss)
	}
}

func (s *Site) readCatalog(st *Stream) {
	catalog := s.checker.NewestCatalog()
	if catalog == nil || st.ended != "" && st.group != 0 {
		return
	}
	entry := catalog.Stream(st.account, st.name)
	if entry == nil || entry.Group == st.group && entry.Version == st.version {
		return
	}

	st.leaveOut(beyondModel(entry.Config))
	if st.group == 0 {
		st.group, st.Limits, st.Counts = entry.Group, limitsOf(entry.Config), countsOf(entry.Config)
		st.Window, st.counts = int64(entry.Config.DuplicateWindow), []history.Limits{st.Counts}
		st.volatile, st.boots = entry.Config.Storage == jsapi.MemoryStorage && entry.Config.Replicas <= 1, s.world.Boots()
	}
	if entry.Group != st.group || limitsOf(entry.Config) != st.Limits || !slices.Contains(st.counts, countsOf(entry.Config)) {
		st.leaveOut(Changed)
	}
	st.allowsSchedules = st.allowsSchedules || entry.Config.AllowMsgSchedules
	st.version, st.Window = entry.Version, min(st.Window, int64(entry.Config.DuplicateWindow))
}

func limitsOf(c *jsapi.StreamConfig) Limits {
	l := Limits{MaxBytes: max(c.MaxBytes, 0), MaxAge: int64(c.MaxAge), Retention: c.Retention, Discard: models.DiscardOld}
	if c.Discard == jsapi.DiscardNew {
		l.Discard = models.DiscardNew
	}
	if c.DiscardNewPerSubject {
		l.refusedAbove = c.MaxMsgsPerSubject
	}
	l.hasCounters, l.ignoresCopiedRollups = c.AllowMsgCounter, len(c.Sources) > 0 && (!c.AllowRollup || c.DenyPurge)
	return l
}

func countsOf(c *jsapi.StreamConfig) history.Limits {
	return history.Limits{MaxMsgs: int(max(c.MaxMsgs, 0)), MaxMsgsPerSubject: int(max(c.MaxMsgsPerSubject, 0))}
}

// beyondModel returns why the model does not cover a configuration, or "".
func beyondModel(c *jsapi.StreamConfig) string {
	switch {
	case c.Mirror != nil || len(c.Sources) > 0 && c.Retention == jsapi.InterestRetention:
		return Copies // Both skip sequences.
	case strings.HasPrefix(c.Name, "$MQTT"):
		return OtherWriters // The gateways also remove messages.
	case c.SubjectTransform != nil || c.FirstSeq > 1 || c.Sealed:
		return OtherFeature
	case c.PersistMode == jsapi.AsyncPersist:
		return OtherFeature // A restart may lose acknowledged messages.
	default:
		return ""
	}
}

// NoteLoss ends the history of a stream that is made to lose acknowledged messages.
func (s *Site) NoteLoss(account, name string) { s.streamNamed(account, name).leaveOut(DataLoss) }

// NoteUnrecorded ends the history of a stream that clients use without telling the recorder.
func (s *Site) NoteUnrecorded(account, name string) {
	s.streamNamed(account, name).leaveOut(OtherWriters)
}

// add appends an operation to the history, and returns its position.
func (st *Stream) add(r history.Record, c content) int {
	r.ID = uint64(len(st.Records) + 1)
	st.Records, st.contents = append(st.Records, r), append(st.contents, c)
	return len(st.Records) - 1
}

// leaveOut ends the recording of a stream, unless reason is "". The history so far stays valid: its open requests get no answer any more.
func (st *Stream) leaveOut(reason string) {
	if st.ended == "" && reason != "" {
		st.ended, st.storedAtEnd = reason, st.stored().last
	}
}

// discard gives up the whole history.
func (st *Stream) discard(reason string) {
	st.LeftOut[reason] += st.Recorded
	st.Records, st.Recorded = nil, 0
}

func (st *Stream) stored() *contents { return cmp.Or(st.site.stored[st.group], &contents{}) }

// Finish returns the histories of all streams that clients have written or read. It must be called only once. With wrongClocks,
// a TTL may end at any time. lag returns how far behind the timestamp of a publish between two times can be.
func (r *Run) Finish(wrongClocks bool, lag func(from, to int64) int64) (streams []*Stream) {
	taken := map[string]bool{}
	for _, s := range r.sites {
		for _, st := range s.streams {
			if st.group == 0 || len(st.Records)+len(st.LeftOut) == 0 {
				continue
			}

			// A scenario may start several sites with the same domain.
			for st.Name = s.domain + "/" + st.account + "/" + st.name; taken[st.Name]; {
				st.Name += "'"
			}
			taken[st.Name] = true

			if s.checker.Waived() || s.world.Damaged(func(name string) bool { return name == st.name }) {
				st.discard(DataLoss)
			} else if len(st.Records) > 0 {
				st.allowLag(lag)
				st.resolve(wrongClocks)
			}
			streams = append(streams, st)
		}
	}
	return streams
}

// allowLag lets each message expire as much too early as its timestamp can be behind.
func (st *Stream) allowLag(lag func(from, to int64) int64) {
	for i := range st.Records {
		if r := &st.Records[i]; r.Kind == history.Publish {
			r.ClockError += lag(r.Call, r.Return)
		}
	}
}
