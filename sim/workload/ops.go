package workload

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"

	"weir/linearizability/history"
	"weir/linearizability/refusal"
	"weir/sim/internal/plan"
	"weir/sim/internal/recorder"
	"weir/sim/internal/response"
	"weir/sim/trace"
)

// retriesMax bounds how often a publish with an id is sent again after an unknown outcome.
const retriesMax = 2

// perform executes one operation of the plan.
func (c *client) perform(op *plan.Op) {
	switch op.Kind {
	case plan.OpPub:
		c.publish(op, 0)
	case plan.OpGet, plan.OpMsgGet, plan.OpSeq, plan.OpInfo:
		c.read(op)
	case plan.OpPurge:
		c.purge(op)
	case plan.OpDelete:
		c.deleteMsg(op)
	case plan.OpFetch:
		c.fetch(op.Consumer, op.N, op.Wait, func() { c.finished() })
	case plan.OpScratch:
		c.scratch(op)
	case plan.OpConsumer:
		call := c.load.world.Now()
		c.request(request{subject: c.load.consumerInfoSubject(op.Consumer)}, func(m *message) {
			c.load.consumerState(op.Consumer, call, m)
			c.finished()
		})
	case plan.OpWatch:
		c.watch(op)
	case plan.OpUpdate, plan.OpScale:
		c.update(op)
	case plan.OpStepDown, plan.OpPeerRemove:
		c.administer(op)
	case plan.OpDrain, plan.OpRebalance:
		c.redistribute(op)
	case plan.OpMetaStepDown:
		c.operate(op)
	default:
		panic("workload: operation of kind " + op.Kind)
	}
}

// read executes a read in the form that is drawn for it.
func (c *client) read(op *plan.Op) {
	form := c.form(op, 4)
	switch {
	case op.Kind == plan.OpInfo && form != 0:
		c.countSubjects(op)
	case op.Kind == plan.OpInfo:
		c.info(op.Stream, func(*response.StreamState) { c.finished() })
	case op.Kind == plan.OpSeq && form == 1:
		c.getBatch(op)
	case op.Kind == plan.OpSeq && form == 2:
		c.getSince(op)
	case op.Kind == plan.OpSeq && form == 3:
		c.getNext(op)
	case op.Kind == plan.OpSeq:
		c.getSeq(op.Stream, less(c.load.newest[op.Stream], op.Delta), func() { c.finished() })
	case form == 1 || c.load.plan.Streams[op.Stream].Keys == plan.CrowdedKeys:
		c.getKeys(op)
	default:
		c.getLast(op)
	}
}

// less is the newest sequence less delta, at least 1.
func less(newest uint64, delta int) uint64 {
	if uint64(delta) >= newest {
		return 1
	}
	return newest - uint64(delta)
}

// begin records a call.
func (c *client) begin(r history.Record) int {
	l := c.load
	l.ids++
	r.ID, r.Client, r.Call = l.ids, c.number, l.world.Now()
	l.trace.Add(trace.Call, uint64(c.number), r.ID, nil)
	l.trace.Note(fmt.Sprintf("%s %s %s", r.Kind, r.Stream, r.Subject))
	return l.History.Begin(r)
}

// end records the outcome of a call. If it is unknown, end returns nil and the client continues under a new number.
func (c *client) end(i int, outcome history.Outcome) *history.Record {
	l := c.load
	r := &l.History.Records[i]
	if outcome == history.Unknown {
		l.trace.Add(trace.Unknown, uint64(c.number), r.ID, nil)
		l.numbers++
		c.number = l.numbers
		return nil
	}
	l.trace.Add(trace.Return, uint64(c.number), r.ID, nil)
	return l.History.End(i, outcome, l.world.Now())
}

// endWithError is end for a call that got an error.
func (c *client) endWithError(i int, e *refusal.Error) *history.Record {
	return c.end(i, e.Apply(&c.load.History.Records[i], refusal.Weir))
}

func (c *client) publish(op *plan.Op, attempt int) {
	l := c.load
	stream := &l.plan.Streams[op.Stream]
	r := history.Record{Kind: history.Publish, Stream: stream.Name, Subject: stream.Subject(op.Key), MsgID: op.ID, Rollup: op.Rollup}
	if op.ID != "" {
		r.MsgID = stream.Name + "-" + op.ID
	}
	header := ""
	if r.MsgID != "" {
		header += "Nats-Msg-Id: " + r.MsgID + "\r\n"
	}
	switch op.Expect {
	case plan.ExpectLast:
		r.ExpectLast = expect(l.newest[op.Stream], op.Delta)
		header += "Nats-Expected-Last-Sequence: " + strconv.FormatUint(r.ExpectLast.Seq, 10) + "\r\n"
	case plan.ExpectWrong:
		// Recorded as an expectation that nothing can meet.
		r.ExpectLast = history.Expected{Set: true, Seq: math.MaxUint64}
		header += "Nats-Expected-Stream: NO-" + stream.Name + "\r\n"
	case plan.ExpectSubject:
		r.ExpectSubject = expect(l.newestSubject[r.Subject], op.Delta)
		header += "Nats-Expected-Last-Subject-Sequence: " + strconv.FormatUint(r.ExpectSubject.Seq, 10) + "\r\n"
	}
	if r.Rollup {
		header += "KV-Operation: PURGE\r\nNats-Rollup: sub\r\n"
	}
	i := c.begin(r)
	ask := request{subject: r.Subject, body: payloadOf(l.ids, min(op.N, len(filler)))}
	if header != "" {
		ask.header = []byte("NATS/1.0\r\n" + header + "\r\n")
	}
	l.History.Records[i].Bytes = recorder.Bytes(ask.subject, ask.header, ask.body)
	c.request(ask, func(m *message) {
		if c.published(op, i, m) == nil && op.ID != "" && attempt < retriesMax {
			c.whenReady(func() { c.publish(op, attempt+1) })
			return
		}
		c.finished()
	})
}

// expect is the expectation of a sequence delta away from the newest one seen.
func expect(newest uint64, delta int) history.Expected {
	return history.Expected{Set: true, Seq: uint64(max(0, int64(newest)+int64(delta)))}
}

// published parses a PubAck. It returns nil if the outcome is unknown or no stream took the message; the publish may then be retried.
func (c *client) published(op *plan.Op, i int, m *message) *history.Record {
	var ack struct {
		Error     *response.Error `json:"error"`
		Stream    string          `json:"stream"`
		Seq       uint64          `json:"seq"`
		Duplicate bool            `json:"duplicate"`
	}
	parsed := m != nil && m.status == 0 && json.Unmarshal(m.payload, &ack) == nil
	if m != nil && m.status == response.NoResponders {
		ack.Error = refusal.NoResponders()
	} else if !parsed {
		return c.end(i, history.Unknown)
	}
	if ack.Error == nil {
		r := c.end(i, history.OK)
		r.Seq, r.Duplicate = ack.Seq, ack.Duplicate
		c.load.see(op.Stream, r.Subject, ack.Seq)
		return r
	}

	r := c.endWithError(i, ack.Error)
	if r == nil || ack.Error.NotStored() {
		return nil
	}
	if r.Observed {
		subject := r.Subject
		if r.ExpectLast.Set {
			subject = ""
		}
		c.load.see(op.Stream, subject, r.Seq)
	}
	return r
}

// getLast reads the last message of a subject or of the whole stream.
func (c *client) getLast(op *plan.Op) {
	stream := &c.load.plan.Streams[op.Stream]
	subject := stream.Prefix + ".>"
	if op.Key >= 0 {
		subject = stream.Subject(op.Key)
	}
	c.getLastOn(op.Stream, subject, op.Kind == plan.OpMsgGet, func() { c.finished() })
}

func (c *client) getLastOn(stream int, subject string, slow bool, done func()) {
	name := c.load.plan.Streams[stream].Name
	i := c.begin(history.Record{Kind: history.GetLast, Stream: name, Subject: subject})
	body := fmt.Appendf(nil, `{"last_by_subj":%q}`, subject)
	if slow {
		c.request(request{subject: "$JS.API.STREAM.MSG.GET." + name, body: body}, func(m *message) {
			c.gotStored(stream, i, m)
			done()
		})
		return
	}
	ask := request{subject: "$JS.API.DIRECT.GET." + name + "." + subject}
	if strings.HasSuffix(subject, ">") {
		ask = request{subject: "$JS.API.DIRECT.GET." + name, body: body}
	}
	c.request(ask, func(m *message) {
		c.gotDirect(stream, i, m)
		done()
	})
}

func (c *client) getSeq(stream int, seq uint64, done func()) {
	name := c.load.plan.Streams[stream].Name
	i := c.begin(history.Record{Kind: history.GetSeq, Stream: name, At: seq})
	c.request(request{subject: "$JS.API.DIRECT.GET." + name, body: fmt.Appendf(nil, `{"seq":%d}`, seq)}, func(m *message) {
		c.gotDirect(stream, i, m)
		done()
	})
}

func (c *client) info(stream int, done func(*response.StreamState)) {
	name := c.load.plan.Streams[stream].Name
	i := c.begin(history.Record{Kind: history.Info, Stream: name})
	c.request(request{subject: "$JS.API.STREAM.INFO." + name}, func(m *message) {
		var answer struct {
			Error  *response.Error      `json:"error"`
			State  response.StreamState `json:"state"`
			Config struct {
				Description string `json:"description"`
			} `json:"config"`
		}
		if m == nil || m.status != 0 || json.Unmarshal(m.payload, &answer) != nil || answer.Error != nil {
			c.end(i, history.Unknown)
			down := "no answer"
			if answer.Error != nil {
				down = answer.Error.Description
			}
			done(&response.StreamState{Down: down})
			return
		}
		r := c.end(i, history.OK)
		r.Seq, r.First, r.Messages = answer.State.Last, answer.State.First, answer.State.Messages
		c.load.Descriptions = append(c.load.Descriptions, Description{stream, answer.Config.Description, r.Call, r.Return})
		c.load.see(stream, "", r.Seq)
		c.load.Bytes[stream] = max(c.load.Bytes[stream], answer.State.Bytes)
		done(&answer.State)
	})
}

func (c *client) purge(op *plan.Op) {
	stream := &c.load.plan.Streams[op.Stream]
	r := history.Record{Kind: history.Purge, Stream: stream.Name, Keep: uint64(op.N)}
	body := fmt.Sprintf(`"keep":%d`, op.N)
	if op.Key >= 0 {
		r.Subject = stream.Subject(op.Key)
		body += fmt.Sprintf(`,"filter":%q`, r.Subject)
	}
	i := c.begin(r)
	c.request(request{subject: "$JS.API.STREAM.PURGE." + stream.Name, body: []byte("{" + body + "}")}, func(m *message) {
		defer c.finished()
		var answer struct {
			Error  *response.Error `json:"error"`
			Purged uint64          `json:"purged"`
		}
		switch {
		case m == nil || m.status != 0 || json.Unmarshal(m.payload, &answer) != nil:
			c.end(i, history.Unknown)
		case answer.Error == nil:
			c.end(i, history.OK).Messages = answer.Purged
		default:
			c.endWithError(i, answer.Error)
		}
	})
}

func (c *client) deleteMsg(op *plan.Op) {
	name := c.load.plan.Streams[op.Stream].Name
	seq := less(c.load.newest[op.Stream], op.Delta)
	i := c.begin(history.Record{Kind: history.DeleteMsg, Stream: name, At: seq})
	c.request(request{subject: "$JS.API.STREAM.MSG.DELETE." + name, body: fmt.Appendf(nil, `{"seq":%d}`, seq)}, func(m *message) {
		defer c.finished()
		var answer struct {
			Error *response.Error `json:"error"`
		}
		switch {
		case m == nil || m.status != 0 || json.Unmarshal(m.payload, &answer) != nil:
			c.end(i, history.Unknown)
		case answer.Error == nil:
			c.end(i, history.OK)
			c.load.world.Invariants.ErasureConfirmed(name, seq)
		default:
			c.endWithError(i, answer.Error)
		}
	})
}
