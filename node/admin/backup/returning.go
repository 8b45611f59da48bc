package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"weir/model/archive"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream"
)

// A message returns if the selected point has it, and both the next point and the stream lack it. Comparing with the next point keeps away
// what was acknowledged, cancelled or erased on purpose at any other time.
//
// Of the rest, those stay away that the stream would have removed by now anyway. A returning message never displaces one that the stream
// has: if the limits do not allow both, the command refuses.

// reason is why a missing message stays away.
type reason uint8

const (
	awayReused reason = iota
	awayExpired
	awayReplaced
	awayOrphaned
	awayDiscarded
)

// reasons end the sentence "... messages stay away, because".
var reasons = [...]string{
	awayReused:    "the stream has been restored to an earlier sequence since",
	awayExpired:   "they have expired",
	awayReplaced:  "newer messages have replaced them",
	awayOrphaned:  "they are chunks of no object",
	awayDiscarded: "they are the oldest, and the stream is full; raise max_msgs or max_bytes first to get them too",
}

// String implements fmt.Stringer.
func (r reason) String() string { return reasons[r] }

// candidate is a missing message. The messages of a subject share its string.
type candidate struct {
	seq, bytes uint64
	subject    string
}

func (c candidate) compare(seq uint64) int { return cmp.Compare(c.seq, seq) }

// returning is the choice of the messages that a stream gets back.
type returning struct {
	// messages ascend, and seqs has the same ones. bytes is what they add to the stream.
	messages []candidate
	seqs     seqset.Set
	bytes    uint64
	// away counts the other missing messages by reason.
	away [len(reasons)]uint64
	// present is the number of messages in the stream, and leftLater that of the messages which only the next point has.
	present, leftLater uint64
	// shared is the result of sharedEnd.
	shared uint64
}

// laterMessages is what the next point and the present stream say about the messages before them.
type laterMessages struct {
	config *jsapi.StreamConfig
	seqs   seqset.Set
	// perSubject counts them, if the stream has a limit for that.
	perSubject map[string]int64
	// A rollup has replaced the messages of a subject below rollups, and all messages below rollupAll.
	rollups   map[string]uint64
	rollupAll uint64
}

func (l *laterMessages) add(m *archive.Message) {
	if !l.seqs.Add(m.Seq) {
		return
	}
	if l.config.MaxMsgsPerSubject > 0 {
		l.perSubject[string(m.Subject)]++
	}

	replace := func(subject []byte) { l.rollups[string(subject)] = max(l.rollups[string(subject)], m.Seq) }
	switch rollup := header.Get(m.Header, header.Rollup); {
	case header.EqualFold(rollup, header.RollupAll):
		l.rollupAll = max(l.rollupAll, m.Seq)
	case header.EqualFold(rollup, header.RollupSubject), l.config.AllowMsgSchedules && header.Has(m.Header, header.Schedule):
		replace(m.Subject)
	}
	// The last message of a schedule ends it. If the schedule returned, it would fire again.
	if l.config.AllowMsgSchedules && string(header.Get(m.Header, header.ScheduleNext)) == header.ScheduleNextPurge {
		replace(header.Get(m.Header, header.Scheduler))
	}
}

// choose reads the stream in three points, and returns what it gets back.
func (m *Missing) choose(ctx context.Context, u *undoing) (*returning, error) {
	now, config := u.result, u.result.config
	shared, err := sharedEnd(&u.before.head.State, &now.head.State)
	if err != nil {
		return nil, err
	}

	if before := &u.before.head.State; shared < before.LastSeq && len(before.Once) > 0 {
		// With the point's inputs, the stream would drop the results that it has lost. Without them, it would take the others twice.
		return nil, errors.New("it has gone back to an earlier state since the point, so the point's inputs of Weir-Once do not fit; " +
			"choose the point from which it was restored, or an earlier one")
	}

	r := &returning{present: now.Messages, shared: shared}
	totals := newCounters(u)
	later := &laterMessages{config: config, perSubject: map[string]int64{}, rollups: map[string]uint64{}}
	objects := objectStore{enabled: strings.HasPrefix(now.Name, "OBJ_"), described: map[string]uint64{}}
	var read uint64
	progress := func() {
		read++
		m.Out.progress(now.Name, read, now.Messages+u.after.Messages+u.before.Messages)
	}
	err = m.Repository.Messages(ctx, now.Stream, func(message *archive.Message) error {
		progress()
		later.add(message)
		totals.noteLater(message)
		objects.note(message, 0)
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = m.Repository.Messages(ctx, u.after, func(message *archive.Message) error {
		progress()
		later.add(message)
		totals.noteLater(message)
		return nil
	})
	if err != nil {
		return nil, err
	}
	r.leftLater = later.seqs.Len() - now.Messages

	subjects := map[string]string{}
	sizer := stream.New(stream.Options{Config: &jsapi.StreamConfig{Storage: config.Storage}})
	err = m.Repository.Messages(ctx, u.before.Stream, func(message *archive.Message) error {
		progress()
		life := lifetime(config, message)
		expired := life > 0 && now.head.State.Time-message.Time >= int64(life)
		totals.noteEarlier(message, !expired && !later.seqs.Contains(message.Seq))
		switch {
		case later.seqs.Contains(message.Seq):
		case message.Seq > shared:
			r.away[awayReused]++
		case expired:
			r.away[awayExpired]++
		case message.Seq < max(later.rollupAll, later.rollups[string(message.Subject)]):
			r.away[awayReplaced]++
		default:
			subject, known := subjects[string(message.Subject)]
			if !known {
				subject = string(message.Subject)
				subjects[subject] = subject
			}
			stored := sizer.Size(len(message.Subject), len(message.Header), len(message.Payload))
			r.messages = append(r.messages, candidate{seq: message.Seq, bytes: stored, subject: subject})
			objects.note(message, message.Seq)
		}
		return nil
	})
	if err := cmp.Or(err, totals.check()); err != nil {
		return nil, err
	}

	if most := config.MaxMsgsPerSubject; most > 0 {
		r.keepAway(awayReplaced, func(c *candidate) bool {
			later.perSubject[c.subject]++
			return later.perSubject[c.subject] > most
		})
	}
	r.keepAway(awayOrphaned, func(c *candidate) bool { return objects.orphaned(c.subject, r.messages) })
	if err := r.fit(config, &now.head.State); err != nil {
		return nil, err
	}
	for _, c := range r.messages {
		r.seqs.Add(c.seq)
		r.bytes += c.bytes
	}
	return r, nil
}

// keepAway drops some messages. It shows them to away from the newest to the oldest, and changes none before that has seen all.
func (r *returning) keepAway(why reason, away func(*candidate) bool) {
	var dropped seqset.Set
	for i := range slices.Backward(r.messages) {
		if away(&r.messages[i]) {
			dropped.Add(r.messages[i].seq)
		}
	}
	r.away[why] += dropped.Len()
	r.messages = slices.DeleteFunc(r.messages, func(c candidate) bool { return dropped.Contains(c.seq) })
}

// fit drops the messages that max_msgs and max_bytes would remove at once. It fails if the stream would remove others, or if it is meant to
// remove none.
func (r *returning) fit(config *jsapi.StreamConfig, now *archive.State) error {
	exceeds := func(value uint64, limit int64) bool { return limit > 0 && value > uint64(limit) }
	oldestPresent := uint64(math.MaxUint64)
	if now.Msgs > 0 {
		oldestPresent = now.FirstSeq
	}
	// A queue gets no second chance; see Missing.check.
	discardsOld := config.Discard == jsapi.DiscardOld && config.Retention == jsapi.LimitsRetention

	messages, stored, harms := now.Msgs, now.Bytes, false
	r.keepAway(awayDiscarded, func(c *candidate) bool {
		messages, stored = messages+1, stored+c.bytes
		full := exceeds(messages, config.MaxMsgs) || exceeds(stored, config.MaxBytes)
		harms = harms || full && (!discardsOld || c.seq > oldestPresent)
		return full
	})
	if harms {
		return fmt.Errorf("it would have %d messages with %d bytes, but its max_msgs is %d and its max_bytes is %d; raise the limit with "+
			"`nats stream edit`, with room for new messages, and run this again", messages, stored, config.MaxMsgs, config.MaxBytes)
	}
	return nil
}

type subjectCount struct {
	subject  string
	messages int
}

// bySubject counts the returning messages, with the most frequent subject first.
func (r *returning) bySubject() (counts []subjectCount) {
	index := map[string]int{}
	for _, c := range r.messages {
		if _, known := index[c.subject]; !known {
			index[c.subject] = len(counts)
			counts = append(counts, subjectCount{subject: c.subject})
		}
		counts[index[c.subject]].messages++
	}
	slices.SortStableFunc(counts, func(a, b subjectCount) int { return cmp.Compare(b.messages, a.messages) })
	return counts
}

// objectStore finds the chunks that no object would have. An object is described on $O.STORE.M.NAME, and has its chunks on $O.STORE.C.ID.
type objectStore struct {
	enabled bool
	// described has, by the ID of an object, the sequence of its description if that is missing, and 0 if the stream has it.
	described map[string]uint64
}

// note reads a message if it is a description. missingSeq is the value for described.
func (o *objectStore) note(m *archive.Message, missingSeq uint64) {
	if !o.enabled {
		return
	}
	var object struct {
		NUID    string
		Deleted bool // such a description still names its former chunks
	}
	tokens := bytes.SplitN(m.Subject, []byte("."), 4)
	if len(tokens) < 4 || string(tokens[2]) != "M" || json.Unmarshal(m.Payload, &object) != nil || object.Deleted {
		return
	}
	if _, known := o.described[object.NUID]; !known { // a renamed object has had several descriptions
		o.described[object.NUID] = missingSeq
	}
}

// orphaned reports whether a subject is that of chunks whose description is neither in the stream nor among the returning messages.
func (o *objectStore) orphaned(subject string, returning []candidate) bool {
	if !o.enabled {
		return false
	}
	tokens := strings.SplitN(subject, ".", 4)
	if len(tokens) < 4 || tokens[2] != "C" {
		return false
	}
	seq, known := o.described[tokens[3]]
	_, returns := slices.BinarySearchFunc(returning, seq, candidate.compare)
	return !known || seq != 0 && !returns
}
