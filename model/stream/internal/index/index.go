// Package index holds the metadata of a stream's messages: which sequences exist, and the time, subject, size and TTL of each.
// Headers and payloads are stored elsewhere (disk/msgstore).
//
// All of it is in memory, most in a few bytes for each message; see tally.go.
//
// The index applies no policy. It adds and removes messages on request, and keeps its totals, its digest and its checkpoint sections
// exact. Unless stated otherwise, a method that takes a sequence requires that the message exists.
package index

import (
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
	"weir/model/stream/internal/timetable"
	"weir/spec/assert"
)

// SeqMax is the highest sequence of a message. A purge or first_seq can move a stream there; it then rejects publishes.
const SeqMax = 1 << 62

// The overhead that nats-server accounts for a message in addition to its subject, header and payload.
const (
	fileRecordBytes       = 30
	fileRecordHeaderBytes = 4
	memoryRecordBytes     = 16
)

// Index is the message index of one stream.
//
// Every live sequence has a row and belongs to exactly one subject. bytes and sum are totals over the live messages.
type Index struct {
	// Subjects maps each subject to its messages.
	Subjects Subjects
	// Scope relates these subjects to the configured ones.
	Scope Scope
	// Schedules and Counters annotate messages. The caller adds entries; they are removed together with their messages.
	Schedules timetable.Table
	Counters  counter.Table
	// Slice is the budget of one slice of long work; see SliceDefault and SetSlice. It has no effect on the state.
	Slice int

	// version is that of the stream's rules. firstAging is like that of a setback, for the messages before the first one.
	version    rules.Version
	firstAging uint64
	// allowsSchedules is allow_msg_schedules. All messages below firstUnspared are spared; it is a cache. See spared.go.
	allowsSchedules bool
	firstUnspared   uint64

	fileSizes   bool // account bytes as for file storage, not memory storage
	compressed  bool
	first, last uint64
	floor       uint64 // see floor.go
	lastTime    int64
	timeline    timeline
	bytes       uint64
	live        seqset.Set
	pages       pageTable
	expiries    expiryQueue
	generation  uint64
	sum         uint64
	dirty       *section.Dirty
	censuses    []*Census      // in progress; not replicated
	plan        *removal       // see PlanRemoval; not replicated
	search      *subjectSearch // see ExpectSubject; not replicated

	// These are not replicated either.
	compaction compaction
	tallying   tallying
	perSubject uint64 // max_msgs_per_subject, or 0
	newest     uint64 // the message that was added last; it may have been removed
	// talliedIn holds for a chunk the IDs of the subjects that have or had a tally there.
	talliedIn map[uint64]*seqset.Set
	// effort is the part of Effort that Subjects and pages do not count.
	effort uint64
}

// New returns an empty index that starts at the configured first sequence.
func New(config *jsapi.StreamConfig, dirty *section.Dirty) *Index {
	x := &Index{Subjects: newSubjects(), Counters: counter.NewTable(dirty), pages: newPageTable(), dirty: dirty}
	x.Schedules = timetable.New(dirty, x.AccountedAt)
	x.talliedIn = make(map[uint64]*seqset.Set)
	x.SetSlice(SliceDefault)
	if config.FirstSeq > 0 {
		x.first, x.last = config.FirstSeq, config.FirstSeq-1
	}
	x.Configure(config)
	return x
}

// Configure adopts the storage type, the compression, the subjects, the limit per subject and allow_msg_schedules of a configuration.
// The storage type must not change while there are messages.
func (x *Index) Configure(config *jsapi.StreamConfig) {
	x.fileSizes = config.Storage == jsapi.FileStorage
	x.compressed = x.fileSizes && config.Compression != jsapi.NoCompression
	x.perSubject = uint64(max(config.MaxMsgsPerSubject, 0))
	x.allowsSchedules, x.firstUnspared = config.AllowMsgSchedules, 0
	x.Scope.configure(config.Subjects, &x.Subjects)
}

// First returns the lowest sequence that holds a message. Without messages it is Last()+1, or 0 in a new stream.
func (x *Index) First() uint64 { return x.first }

// Last returns the highest sequence that has been assigned.
func (x *Index) Last() uint64 { return x.last }

// LastTime returns the timestamp of the last message in Unix nanoseconds, or 0 in a new stream.
func (x *Index) LastTime() int64 { return x.lastTime }

// Len returns the number of messages.
func (x *Index) Len() uint64 { return x.live.Len() }

// Bytes returns the accounted size of all messages.
func (x *Index) Bytes() uint64 { return x.bytes }

// Live returns the sequences that hold messages. The caller must not modify the set.
func (x *Index) Live() *seqset.Set { return &x.live }

// Generation counts the calls of Restart. Sequences from different generations are unrelated. It is not replicated.
func (x *Index) Generation() uint64 { return x.generation }

// Effort counts the work of the index so far, in units of about cost.Examine. It never decreases, and is not replicated.
func (x *Index) Effort() uint64 {
	return x.effort + x.Subjects.visits + x.Subjects.examined + x.pages.collected
}

// SubjectID returns the ID of a message's subject.
func (x *Index) SubjectID(seq uint64) uint32 {
	p, index := x.pages.locate(seq)
	return p.subject(index)
}

// Subject returns the subject of a message.
func (x *Index) Subject(seq uint64) string { return x.Subjects.Text(x.SubjectID(seq)) }

// Time returns the timestamp of a message in Unix nanoseconds.
func (x *Index) Time(seq uint64) int64 {
	p, index := x.pages.locate(seq)
	return p.time(index)
}

// Size returns the size of a message.
func (x *Index) Size(seq uint64) Size {
	p, index := x.pages.locate(seq)
	return p.size(index)
}

// TTL returns the time to live of a message.
func (x *Index) TTL(seq uint64) TTL {
	p, index := x.pages.locate(seq)
	return p.ttl(index)
}

// Meta describes a stored message.
type Meta struct {
	Seq uint64
	// Time is when the message was stored, in Unix nanoseconds.
	Time    int64
	Subject string
	// Size is the combined length of header and payload.
	Size int
}

// Get describes the message at seq and reports whether it exists.
func (x *Index) Get(seq uint64) (Meta, bool) {
	if !x.live.Contains(seq) {
		return Meta{}, false
	}
	p, index := x.pages.locate(seq)
	r := p.row(index)
	return Meta{Seq: seq, Time: r.time, Subject: x.Subjects.row(r.subject).text, Size: int(r.size.Bytes())}, true
}

// Accounted returns how many bytes a message counts towards max_bytes.
func (x *Index) Accounted(subjectLen int, size Size) uint64 {
	return Accounted(x.fileSizes, subjectLen, size)
}

// AccountedAt is Accounted for a stored message.
func (x *Index) AccountedAt(seq uint64) uint64 { return x.Accounted(len(x.Subject(seq)), x.Size(seq)) }

// Accounted is Index.Accounted for any stream in files, or in memory.
func Accounted(inFiles bool, subjectLen int, size Size) uint64 {
	bytes := uint64(subjectLen) + size.Bytes()
	if !inFiles {
		return bytes + memoryRecordBytes
	}
	if size.HasHeader() {
		bytes += fileRecordHeaderBytes
	}
	return bytes + fileRecordBytes
}

// Attrs are the attributes of a new message.
type Attrs struct {
	Time int64
	Size Size
	TTL  TTL
}

// Add appends a message; seq must exceed Last(). It returns the ID of the subject and whether the subject is new.
func (x *Index) Add(seq uint64, text []byte, a Attrs) (id uint32, isNew bool) {
	assert.True(seq > x.last, "sequences ascend", seq, x.last)
	spare := x.compactBefore(seq)
	id = x.Subjects.Find(text)
	isNew = id == NoSubject
	if isNew {
		id = x.Subjects.create(text)
		x.dirty.Add(section.Subjects | uint64(id/subjectChunk))
	}
	r := row{time: a.Time, subject: id, size: a.Size}
	p := x.pages.put(seq, r, a.TTL, spare)
	x.expiries.note(&x.pages, seq/pageRows, p, expiresAt(x.AgeStart(seq, r.time), a.TTL))
	subject := x.Subjects.current(id)
	if len(x.censuses) > 0 {
		x.preserve(subject)
	}
	if x.plan != nil {
		x.plan.invalidate(seq, id)
	}
	subject.seqs.listed.Add(seq)
	added := x.live.Add(seq)
	assert.True(added, "new sequence is new", seq)
	if x.live.Len() == 1 {
		x.first = seq
	}
	x.last = seq
	x.lastTime = r.time
	x.addTotals(p, x.Accounted(len(text), r.size), hashMessage(seq, r, digest.Text(text))+hashTTL(seq, a.TTL))
	x.dirty.Add(section.Rows | seq/pageRows)
	x.dirty.Add(section.Live | seq/chunkSeqs)
	return id, isNew
}

// addTotals adds to the totals of the index and of one page. Negated arguments subtract.
func (x *Index) addTotals(p *page, bytes, sum uint64) {
	p.bytes, p.sum = p.bytes+bytes, p.sum+sum
	x.bytes, x.sum = x.bytes+bytes, x.sum+sum
}

// Skip advances the stream to seq, which must exceed Last(), without storing a message.
func (x *Index) Skip(seq uint64, time int64) {
	assert.True(seq > x.last, "sequences ascend", seq, x.last)
	x.last, x.lastTime = seq, time
	if x.live.Len() == 0 {
		x.first = seq + 1
	}
}

// Digest folds the state of the index into the hash h.
func (x *Index) Digest(h uint64) uint64 {
	sum := x.sum + x.Schedules.Digest().Times + x.Counters.Digest()
	for _, v := range [...]uint64{x.first, x.last, uint64(x.lastTime), x.bytes, x.live.Len(), sum} {
		h = digest.Mix(h, v)
	}
	if x.floor != 0 {
		h = digest.Mix(h, x.floor)
	}
	return x.timeline.digest(h)
}

// Spoil corrupts the digest, as faulty memory might. It exists for the simulator and for tests.
func (x *Index) Spoil() { x.sum++ }

func hashMessage(seq uint64, r row, subjectHash uint64) uint64 {
	return digest.Mix(digest.Mix(seq, uint64(r.time)), digest.Mix(subjectHash, uint64(r.size)))
}

// Compressed reports whether the stream has files with compression.
func (x *Index) Compressed() bool { return x.compressed }
