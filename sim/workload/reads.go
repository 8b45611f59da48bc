package workload

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"weir/linearizability/history"
	"weir/sim/internal/plan"
	"weir/sim/internal/recorder"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/world"
	"weir/transport/wire"
)

// Some reads use an alternative request form, chosen by the run's key so that plans need not specify it. A multi-message answer is recorded
// as one read per sequence or subject, including absent ones, each of which must match some state of the stream. The whole answer is also
// kept for the verdicts.

// View is an answer with the last message of each key of a stream.
type View struct {
	// Stream is the index of the stream. Call and Return bound the interval.
	Stream       int
	Call, Return int64
	// Seqs are the sequences by key, 0 for a key without a message.
	Seqs []uint64
}

// otherForm is how many of 1000 reads are made in another form.
const otherForm = 400

// form draws the form of a read below n, 0 for the plain one.
func (c *client) form(op *plan.Op, n uint64) uint64 {
	key := c.load.world.Key()
	if c.load.plan.Porcupine || !key.Chance(otherForm, "form", uint64(op.AtMillis), uint64(c.index)) {
		return 0
	}
	return 1 + key.Below(n-1, "which form", uint64(op.AtMillis), uint64(c.index))
}

// found is one message of a direct get.
type found struct {
	subject, msgID string
	seq, value     uint64
	time           int64
}

// endOfBatch is the status that ends a batch, notThere the status of an empty result.
const (
	endOfBatch = 204
	notThere   = 404
)

// collect asks for many messages and gives them to done; complete is false when the answer has no end, or is an error.
func (c *client) collect(stream int, body string, done func(messages []found, complete bool)) {
	l := c.load
	l.tokens++
	k := &call{client: c, token: l.tokens, subject: "$JS.API.DIRECT.GET." + l.plan.Streams[stream].Name, at: l.world.Now()}
	l.noteNeeds(k, []byte(body))
	l.calls[k.token] = k
	c.pending = append(c.pending, k.token)
	sid := fmt.Sprintf("r%d", k.token)
	var messages []found
	k.done = func(m *message) {
		c.unsubscribe(sid)
		done(messages, m != nil && (m.status == endOfBatch || m.status == notThere && len(messages) == 0))
	}
	c.subscribe(sid, "_R."+sid, func(m *message) {
		if m.status != 0 {
			if l.calls[k.token] == k {
				l.finish(k, m)
			}
			return
		}
		l.checkDirectGet(k, m)
		f := found{subject: response.Field(m.header, "Nats-Subject"), msgID: response.Field(m.header, "Nats-Msg-Id"), value: valueOf(m.payload)}
		f.seq, _ = strconv.ParseUint(response.Field(m.header, "Nats-Sequence"), 10, 64)
		if at, err := time.Parse(time.RFC3339Nano, response.Field(m.header, "Nats-Time-Stamp")); err == nil {
			f.time = at.UnixNano()
		}
		messages = append(messages, f)
		l.see(stream, f.subject, f.seq)
	})
	c.out = wire.AppendPub(c.out, &wire.Msg{Subject: []byte(k.subject), Reply: []byte("_R." + sid), Payload: []byte(body)})
	c.flush()
	l.giveUpAfter(k, l.patience())
}

// observe records a read that was part of an answer, as if it had been asked for alone at the time of the call.
func (c *client) observe(r history.Record, call int64, f *found) {
	i := c.begin(r)
	c.load.History.Records[i].Call = call
	ended := c.end(i, history.OK)
	if f == nil {
		return
	}
	ended.Seq, ended.Value, ended.MsgID, ended.Time = f.seq, f.value, f.msgID, f.time
	if ended.Kind == history.GetSeq {
		ended.Subject = f.subject
	}
}

// getKeys reads the last message of every key at once.
func (c *client) getKeys(op *plan.Op) {
	l := c.load
	stream := &l.plan.Streams[op.Stream]
	patterns := []string{stream.Prefix + ".>"}
	if op.AtMillis%2 == 0 {
		patterns = patterns[:0]
		for key := range stream.Keys {
			patterns = append(patterns, stream.Subject(key))
		}
	}
	body, err := json.Marshal(map[string]any{"multi_last": patterns})
	if err != nil {
		panic("workload: a list of patterns can not be encoded: " + err.Error())
	}
	read := func(done func()) { c.view(op, string(body), done) }
	scenario.Together(append([]func(func()){read}, c.overwrites(op)...), c.finished)
}

// view asks for the last messages of all keys, and records what was answered.
func (c *client) view(op *plan.Op, body string, done func()) {
	l := c.load
	stream := &l.plan.Streams[op.Stream]
	call := l.world.Now()
	c.collect(op.Stream, body, func(messages []found, complete bool) {
		defer done()
		if !complete {
			return
		}
		v := View{Stream: op.Stream, Call: call, Return: l.world.Now(), Seqs: make([]uint64, stream.Keys)}
		for key := range stream.Keys {
			r := history.Record{Kind: history.GetLast, Stream: stream.Name, Subject: stream.Subject(key)}
			var last *found
			for i := range messages {
				if messages[i].subject == r.Subject {
					last = &messages[i]
					v.Seqs[key] = last.seq
				}
			}
			c.observe(r, call, last)
		}
		l.Views = append(l.Views, v)
	})
}

// overwriteMax is the number of keys that are written while all keys are read.
const overwriteMax = 4

// overwrites returns publishes to some keys, to race with a read of all keys.
func (c *client) overwrites(op *plan.Op) []func(done func()) {
	stream := &c.load.plan.Streams[op.Stream]
	var writes []func(done func())
	for n := range min(stream.Keys, overwriteMax) {
		key := c.load.world.Key().Below(uint64(stream.Keys), "overwrite", uint64(op.AtMillis), uint64(n))
		writes = append(writes, func(done func()) {
			i := c.begin(history.Record{Kind: history.Publish, Stream: stream.Name, Subject: stream.Subject(int(key))})
			ask := request{subject: stream.Subject(int(key)), body: fmt.Appendf(nil, "#%d:", c.load.ids)}
			c.load.History.Records[i].Bytes = recorder.Bytes(ask.subject, nil, ask.body)
			c.request(ask, func(m *message) {
				c.published(op, i, m)
				done()
			})
		})
	}
	return writes
}

// batchMax is the number of messages of one batch, and of the absent ones before each that are written down.
const batchMax = 8

// getBatch reads several messages from a sequence on. Sequences that are left out had no message when they were passed.
func (c *client) getBatch(op *plan.Op) {
	l := c.load
	name, from, call := l.plan.Streams[op.Stream].Name, less(l.newest[op.Stream], op.Delta), l.world.Now()
	c.collect(op.Stream, fmt.Sprintf(`{"seq":%d,"batch":%d}`, from, batchMax), func(messages []found, complete bool) {
		defer c.finished()
		if !complete {
			return
		}
		next := from
		for i := range messages {
			f := &messages[i]
			if f.seq < next {
				l.wrong("order", "%s: a batch from %d has message %d where %d or a later one comes", name, from, f.seq, next)
				return
			}
			for ; next < f.seq && f.seq-next <= batchMax; next++ {
				c.observe(history.Record{Kind: history.GetSeq, Stream: name, At: next}, call, nil)
			}
			c.observe(history.Record{Kind: history.GetSeq, Stream: name, At: f.seq}, call, f)
			next = f.seq + 1
		}
	})
}

// getSince reads the messages from a time on: none of them is older, unless a clock was set back.
func (c *client) getSince(op *plan.Op) {
	l := c.load
	name, call := l.plan.Streams[op.Stream].Name, l.world.Now()
	since := time.Unix(0, world.Epoch+call-int64(op.Delta+1)*second/10).UTC()
	c.collect(op.Stream, fmt.Sprintf(`{"start_time":%q,"batch":%d}`, since.Format(time.RFC3339Nano), batchMax), func(messages []found, complete bool) {
		defer c.finished()
		if !complete {
			return
		}
		for i := range messages {
			f := &messages[i]
			if f.time-world.Epoch < plan.ClocksOf(l.plan).OldestFound(since.UnixNano()-world.Epoch, l.world.Now()) {
				l.wrong("too-old", "%s: message %d of %d answers a read from %d on", name, f.seq, f.time, since.UnixNano())
			}
			c.observe(history.Record{Kind: history.GetSeq, Stream: name, At: f.seq}, call, f)
		}
	})
}

// getNext reads the next message of a key from a sequence on.
func (c *client) getNext(op *plan.Op) {
	l := c.load
	stream := &l.plan.Streams[op.Stream]
	from, call := less(l.newest[op.Stream], op.Delta), l.world.Now()
	wanted := stream.Subject(int(from) % stream.Keys)
	c.collect(op.Stream, fmt.Sprintf(`{"seq":%d,"next_by_subj":%q,"batch":1}`, from, wanted), func(messages []found, complete bool) {
		defer c.finished()
		for i := range messages {
			f := &messages[i]
			if f.subject != wanted || f.seq < from {
				l.wrong("other-message", "%s: message %d of %s is no answer to the next one of %s from %d on", stream.Name, f.seq, f.subject, wanted, from)
			}
			c.observe(history.Record{Kind: history.GetSeq, Stream: stream.Name, At: f.seq}, call, f)
		}
	})
}

// countSubjects reads the number of messages of every subject, and compares the sum with the state of the stream.
func (c *client) countSubjects(op *plan.Op) {
	l := c.load
	name := l.plan.Streams[op.Stream].Name
	c.request(request{subject: "$JS.API.STREAM.INFO." + name, body: []byte(`{"subjects_filter":">"}`)}, func(m *message) {
		defer c.finished()
		var answer struct {
			Error *response.Error `json:"error"`
			State struct {
				Messages uint64            `json:"messages"`
				Count    int               `json:"num_subjects"`
				Subjects map[string]uint64 `json:"subjects"`
			} `json:"state"`
		}
		if m == nil || m.status != 0 || json.Unmarshal(m.payload, &answer) != nil || answer.Error != nil {
			return
		}
		sum := uint64(0)
		for _, n := range answer.State.Subjects { // order-free: a sum
			sum += n
		}
		if sum != answer.State.Messages || len(answer.State.Subjects) != answer.State.Count {
			l.wrong("miscounted", "%s has %d messages of %d subjects; they are %d of %d by subject", name,
				answer.State.Messages, answer.State.Count, sum, len(answer.State.Subjects))
		}
	})
}

func (l *Workload) wrong(class, format string, args ...any) {
	l.Wrong = append(l.Wrong, Wrong{Class: class, At: l.world.Now(), Detail: fmt.Sprintf(format, args...)})
}
