// Package recorder makes histories of what the clients of scenarios do with streams. It reads their requests and answers, and sends nothing.
//
// It also looks into the servers: at the catalog, for the stream and the limits that a request meets, and at the stored messages, for the
// sequences of unanswered publishes and for writers that it does not see. No answer is ever corrected from there.
package recorder

import (
	"cmp"
	"hash/crc32"
	"slices"

	"weir/linearizability/history"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/sim/internal/invariant"
	"weir/sim/internal/response"
	"weir/spec/ident"
)

// The reasons why operations are not searched, as a summary names them.
const (
	AckRetention = "work queue or interest"
	Copies       = "mirror or source"
	TTLs         = "TTLs or schedules"
	OtherFeature = "other stream features"
	Changed      = "stream changed or replaced"
	OtherWriters = "unrecorded writers"
	OtherForms   = "unrecorded answers"
	DataLoss     = "injected data loss"
)

// Run holds the recorders of a run. The zero value has none.
type Run struct{ sites []*Site }

// Site records the streams of one server or cluster.
type Site struct {
	// Linked is the site at the other end of leaf links, or nil.
	Linked *Site

	domain  string
	world   World
	checker *invariant.Checker
	streams []*Stream
	byName  map[[2]string]*Stream // by account and name
	stored  map[ident.Group]*contents
}

// World is what a recorder needs of the simulation.
type World interface {
	Now() int64
	Damaged(concerns func(stream string) bool) bool
}

// Stream is the history of one stream.
type Stream struct {
	// Name is unique in the run.
	Name    string
	Limits  Limits
	Records []history.Record
	// StoredAt has the sequences of the unanswered publishes in Records, by their IDs. It has a refused publish if no other one
	// explains a stored message.
	StoredAt map[uint64]uint64
	// Recorded counts the publishes and reads that the history stands for, and LeftOut the others by their reason.
	Recorded int
	LeftOut  map[string]int

	site *Site
	// ended is why the recording has stopped, or "". The servers had stored storedAtEnd messages by then.
	ended         string
	storedAtEnd   int
	account, name string
	group         ident.Group
	version       uint64
	payloads      []uint32 // the checksum of what each record has written or read
}

// Limits are those of a stream's configuration; 0 is none.
type Limits struct{ MaxMsgs, MaxMsgsPerSubject, MaxBytes, MaxAge int64 }

// contents is what the servers have stored in a stream.
type contents struct {
	// messages has a fingerprint for each sequence from 1 on. broken says that a sequence was skipped.
	messages []uint64
	broken   bool
}

// skipped stands in place of a fingerprint for the first sequence that was skipped.
const skipped = 0

// Add returns a recorder for the servers of a JetStream domain.
func (r *Run) Add(domain string, w World, checker *invariant.Checker) *Site {
	s := &Site{domain: domain, world: w, checker: checker, byName: map[[2]string]*Stream{}, stored: map[ident.Group]*contents{}}
	r.sites = append(r.sites, s)

	other := checker.OnStored
	checker.OnStored = func(group ident.Group, stored *effect.Effect) {
		s.noteStored(group, stored)
		if other != nil {
			other(group, stored)
		}
	}
	return s
}

func (s *Site) noteStored(group ident.Group, stored *effect.Effect) {
	c := s.stored[group]
	if c == nil {
		c = &contents{}
		s.stored[group] = c
	}
	if c.broken || stored.Seq <= uint64(len(c.messages)) {
		return
	}
	c.broken = stored.Seq != uint64(len(c.messages))+1
	rollup := response.Field(stored.Header, headerRollup) != ""
	mark := fingerprint(string(stored.Subject), response.Field(stored.Header, headerMsgID), rollup, checksum(stored.Payload))
	if c.broken {
		mark = skipped
	}
	c.messages = append(c.messages, mark)
}

func checksum(data []byte) uint32 { return crc32.ChecksumIEEE(data) }

func fingerprint(subject, msgID string, rollup bool, payload uint32) uint64 {
	if rollup {
		payload = ^payload
	}
	return uint64(checksum([]byte(subject+" "+msgID)))<<32 | uint64(payload)
}

// streamNamed returns the history of a name, whether or not such a stream exists now.
func (s *Site) streamNamed(account, name string) *Stream {
	st := s.byName[[2]string{account, name}]
	if st == nil {
		st = &Stream{LeftOut: map[string]int{}, site: s, account: account, name: name}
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

// refresh compares what is known of a stream with the catalog.
func (s *Site) refresh(st *Stream) {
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
		st.group, st.Limits = entry.Group, limitsOf(entry.Config)
	}
	if entry.Group != st.group || limitsOf(entry.Config) != st.Limits {
		st.leaveOut(Changed)
	}
	st.version = entry.Version
}

func limitsOf(c *jsapi.StreamConfig) Limits {
	return Limits{max(c.MaxMsgs, 0), max(c.MaxMsgsPerSubject, 0), max(c.MaxBytes, 0), int64(c.MaxAge)}
}

// beyondModel returns why the model does not cover a configuration, or "".
func beyondModel(c *jsapi.StreamConfig) string {
	switch {
	case c.Retention != jsapi.LimitsRetention:
		return AckRetention
	case c.Mirror != nil || len(c.Sources) > 0:
		return Copies
	case c.AllowMsgTTL || c.AllowMsgSchedules || c.SubjectDeleteMarkerTTL != 0:
		return TTLs
	case c.AllowMsgCounter || c.AllowBatched || c.SubjectTransform != nil || c.FirstSeq > 1 || c.Sealed:
		return OtherFeature
	case c.Storage == jsapi.MemoryStorage || c.PersistMode == jsapi.AsyncPersist:
		return OtherFeature // A restart may lose acknowledged messages.
	default:
		return ""
	}
}

// NoteLoss ends the history of a stream that is made to lose acknowledged messages.
func (s *Site) NoteLoss(account, name string) { s.streamNamed(account, name).leaveOut(DataLoss) }

// leaveOut ends the recording of a stream, unless reason is "". The history so far stays valid: its open requests get no answer any more.
func (st *Stream) leaveOut(reason string) {
	if st.ended == "" && reason != "" {
		st.ended, st.storedAtEnd = reason, len(st.stored().messages)
	}
}

// discard gives up the whole history.
func (st *Stream) discard(reason string) {
	st.LeftOut[reason] += st.Recorded
	st.Records, st.Recorded = nil, 0
}

func (st *Stream) stored() *contents { return cmp.Or(st.site.stored[st.group], &contents{}) }

// Finish returns the histories of all streams that clients have written or read. It must be called only once.
func (r *Run) Finish() (streams []*Stream) {
	taken := map[string]bool{}
	for _, s := range r.sites {
		for _, st := range s.streams {
			if st.group == 0 || st.Recorded+len(st.LeftOut) == 0 {
				continue
			}

			// A scenario may start several sites with the same domain.
			for st.Name = s.domain + "/" + st.account + "/" + st.name; taken[st.Name]; {
				st.Name += "'"
			}
			taken[st.Name] = true

			if s.checker.Waived() || s.world.Damaged(func(name string) bool { return name == st.name }) {
				st.discard(DataLoss)
			} else {
				st.resolve()
			}
			streams = append(streams, st)
		}
	}
	return streams
}

// resolve names the publish behind each stored message and each value that was read, and drops the publishes that came to nothing.
func (st *Stream) resolve() {
	messages := st.stored().messages
	if st.ended != "" {
		messages = messages[:st.storedAtEnd]
	}

	writers := map[uint64]int{}
	unanswered := map[uint64][]int{} // by fingerprint
	refused := map[uint64]uint64{}   // IDs by fingerprint
	for i := range st.Records {
		if r := &st.Records[i]; r.Stored() {
			writers[r.Seq] = i
		} else if r.Kind == history.Publish && r.Outcome == history.Unknown {
			mark := fingerprint(r.Subject, r.MsgID, r.Rollup, st.payloads[i])
			unanswered[mark] = append(unanswered[mark], i)
		} else if r.Kind == history.Publish && r.Outcome == history.Rejected {
			refused[fingerprint(r.Subject, r.MsgID, r.Rollup, st.payloads[i])] = r.ID
		}
	}

	st.StoredAt = map[uint64]uint64{}
	for n, mark := range messages {
		seq, candidates := uint64(n+1), unanswered[mark]
		if _, known := writers[seq]; known && mark != skipped {
			continue
		}
		if len(candidates) == 0 && refused[mark] != 0 {
			st.StoredAt[refused[mark]] = seq
			continue
		}
		if len(candidates) == 0 {
			st.discard(OtherWriters)
			return
		}

		// Of equal messages, the earliest fits whenever any does. It need not be the one whose condition held.
		first := &st.Records[candidates[0]]
		if len(candidates) > 1 {
			for _, i := range candidates[:2] {
				st.Records[i].ExpectLast, st.Records[i].ExpectSubject = history.Expected{}, history.Expected{}
			}
		}
		writers[seq], st.StoredAt[first.ID], unanswered[mark] = candidates[0], seq, candidates[1:]
	}

	for i := range st.Records {
		r := &st.Records[i]
		r.Stream = st.Name
		gets := r.Kind == history.GetLast || r.Kind == history.GetSeq
		if w, known := writers[r.Seq]; gets && known && st.payloads[w] == st.payloads[i] {
			r.Value = st.Records[w].ID
		}
	}
	st.Records = slices.DeleteFunc(st.Records, func(r history.Record) bool {
		return r.Kind == history.Publish && r.Outcome == history.Unknown && st.StoredAt[r.ID] == 0
	})
}
