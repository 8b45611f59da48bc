package recording

import (
	"cmp"
	"fmt"
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/narrate"
	"weir/linearizability/witness"
	"weir/sim"
	"weir/sim/verdict"
)

// Harm is the first wrong thing that a client saw in a failed run, or else the loss of an acknowledged message. Only a plan with RunsOn
// has the former: other runs end when a rule is broken, which is usually before.
type Harm struct {
	// Class is a witness.Class, or Unserved.
	Class    string `json:"class"`
	Sentence string `json:"sentence"`
	// Group names the group of a lost message.
	Group string `json:"group,omitempty"`
	// Steps are the operations that prove it. The wrong one is the last.
	Steps []Step `json:"steps"`
}

// Unserved is the harm of a client that is no longer answered about a stream which has acknowledged its messages.
const Unserved = "stream out of service"

// Step is an operation of a client, or a moment of a server.
type Step struct {
	Lane   int    `json:"lane"`
	Call   int64  `json:"call"`
	Return int64  `json:"return"`
	Text   string `json:"text"`
}

// harm returns nil if no client noticed anything.
func (b *builder) harm(result *sim.Result) *Harm {
	var found []witness.Finding
	for i := range b.plan.Streams {
		stream := verdict.WitnessRules(b.plan, i, result.VirtualNanos)
		found = append(found, witness.Find(b.operations(result, i), stream)...)
	}
	if len(found) == 0 {
		return b.unserved(result)
	}
	noticed := func(f witness.Finding) int64 { return f.Proof[len(f.Proof)-1].Return }
	first := slices.MinFunc(found, func(a, b witness.Finding) int { return cmp.Compare(noticed(a), noticed(b)) })
	harm := &Harm{Class: string(first.Class), Sentence: narrate.Sentence(first)}
	for _, op := range first.Proof {
		harm.Steps = append(harm.Steps, b.proofStep(op))
	}
	return harm
}

// operations returns what the clients of the plan did with a stream. Clients have the numbers that their lanes show.
func (b *builder) operations(result *sim.Result, stream int) []*witness.Op {
	var ops []*witness.Op
	add := func(client int, op *witness.Op) {
		if client < b.plan.Clients {
			op.Client = client + 1
			op.Server = b.serverOf(client, op.Call)
			ops = append(ops, op)
		}
	}
	name := b.plan.Streams[stream].Name
	for _, r := range result.Seen.History.Records {
		if r.Stream == name {
			add(b.numbers[uint64(r.Client)], &witness.Op{Record: r})
		}
	}
	for _, d := range result.Seen.Deliveries {
		if c := &b.plan.Consumers[d.Consumer]; c.Stream == stream {
			r := history.Record{Kind: history.Deliver, Outcome: history.OK, Call: d.Asked, Return: d.At, Stream: name, Subject: d.Subject, Seq: d.StreamSeq}
			add(d.Client, &witness.Op{Record: r, Consumer: c.Name, Attempt: d.Count})
		}
	}
	return ops
}

// serverOf names the server to which a client sent the request that it made at a time.
func (b *builder) serverOf(client int, at int64) string {
	for i := range b.messages {
		if m := &b.messages[i]; m.kind == FromClient && m.from == client && m.sent >= at {
			return b.out.Lanes[m.to].Name
		}
	}
	return "no server"
}

func (b *builder) proofStep(op *witness.Op) Step {
	return Step{Lane: b.client(op.Client - 1), Call: op.Call, Return: op.Return, Text: narrate.What(op)}
}

// unserved returns the harm of a run in which the first stream acknowledged a message and in the end did not answer, or nil.
func (b *builder) unserved(result *sim.Result) *Harm {
	var stored, unanswered *witness.Op
	for _, op := range b.operations(result, 0) {
		switch {
		case op.Outcome != history.Unknown:
			unanswered = nil
		case unanswered == nil || op.Call < b.plan.HealMillis*1_000_000:
			// The last one of the plan: an earlier one may have met a server that was down, and would fail with any server.
			unanswered = op
		}
		if op.Outcome == history.OK && op.Stored() {
			stored = op
		}
	}
	if stored == nil {
		return nil
	}
	last := Step{Lane: b.client(stored.Client - 1), Call: result.VirtualNanos, Return: result.VirtualNanos}
	client := stored.Client
	switch {
	case result.Class() == "refuses-to-start":
		last.Text = "cannot connect, because the server refuses to start"
	case unanswered != nil:
		client = unanswered.Client
		verb := "read"
		if unanswered.Kind == history.Publish {
			verb = "write"
		}
		last.Lane = b.client(client - 1)
		last.Call = unanswered.Call
		last.Return = max(b.end(&unanswered.Record), unanswered.Call)
		last.Text = fmt.Sprintf("tried to %s %s, and was not served", verb, unanswered.Subject)
	default:
		return nil
	}
	sentence := fmt.Sprintf("client %d %s. Stream %s, which has acknowledged %d messages, answers no more", client, last.Text, stored.Stream, stored.Seq)
	return &Harm{Class: Unserved, Sentence: sentence, Steps: []Step{b.proofStep(stored), last}}
}
