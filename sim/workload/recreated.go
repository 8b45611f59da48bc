package workload

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// Recreated is a mirrored stream that is deleted and created again. It is abandoned after an unanswered request, which could
// still take effect at any time.
type Recreated struct {
	load *Workload
	spec *plan.Recreation
	// Life is the latest incarnation known to exist, Sent the number of its acknowledged messages. GivenUp is set after an unanswered
	// request.
	Life, Sent int
	GivenUp    bool
	// Purged says that the mirror was purged after the second incarnation had begun, if it had to be.
	Purged bool

	// Read is set once the mirror was read back: its sequences, their incarnations, and the error that it reports.
	Read  bool
	Seqs  []uint64
	Lives []int
	Error string
}

// Reborn is the former name of Recreated.
//
// Deprecated: use Recreated.
type Reborn = Recreated

// Name is the name of the stream.
func (b *Recreated) Name() string { return b.spec.Name }

func (b *Recreated) mirror() string { return "M" + b.spec.Name }

// ask sends a request and passes the answer to next, unless the outcome is unknown.
func (b *Recreated) ask(subject, body string, next func(*response.Result)) {
	c := b.load.admin()
	c.whenReady(func() {
		c.request(request{subject: subject, body: []byte(body)}, func(m *message) {
			var a response.Result
			if m == nil || m.status != 0 || json.Unmarshal(m.payload, &a) != nil || a.Error != nil {
				b.GivenUp = true
				return
			}
			next(&a)
		})
	})
}

func (b *Recreated) begin() {
	b.create(func() {
		body := fmt.Sprintf(`{"name":%q,"mirror":{"name":%q},"storage":"file","allow_direct":true,"num_replicas":%d}`,
			b.mirror(), b.Name(), max(b.spec.Replicas, 1))
		b.ask("$JS.API.STREAM.CREATE."+b.mirror(), body, func(*response.Result) { b.publish(b.spec.Count, b.recreate) })
	})
}

// create creates an incarnation of the stream.
func (b *Recreated) create(then func()) {
	body := fmt.Sprintf(`{"name":%q,"subjects":["%s.>"],"storage":"file","num_replicas":%d}`, b.Name(), b.Name(), max(b.spec.Replicas, 1))
	b.ask("$JS.API.STREAM.CREATE."+b.Name(), body, func(*response.Result) {
		b.Life, b.Sent = b.Life+1, 0
		then()
	})
}

func (b *Recreated) publish(count int, then func()) {
	if b.Sent == count {
		then()
		return
	}
	b.ask(b.Name()+".x", strconv.Itoa(b.Life), func(*response.Result) {
		b.Sent++
		b.publish(count, then)
	})
}

func (b *Recreated) recreate() {
	b.ask("$JS.API.STREAM.DELETE."+b.Name(), "", func(*response.Result) {
		b.create(func() { b.publish(b.spec.Count+1, b.purge) })
	})
}

// purge purges the mirror once it reports that it needs that. A mirror with no messages of the first incarnation follows the second on its
// own.
func (b *Recreated) purge() {
	if !b.spec.PurgeMirror {
		return
	}
	b.load.ask(request{subject: "$JS.API.STREAM.INFO." + b.mirror()}, func(m *message) {
		var info mirrorState
		switch err := json.Unmarshal(m.payload, &info); {
		case err == nil && info.Mirror.Error != nil && strings.Contains(info.Mirror.Error.Description, "was recreated"):
			b.ask("$JS.API.STREAM.PURGE."+b.mirror(), "", func(*response.Result) { b.Purged = true })
		case err == nil && info.Error == nil && info.State.Last >= uint64(b.Sent):
			b.Purged = true
		case b.load.world.Rotten():
			b.GivenUp = true // it may never get that far
		default:
			b.load.later(b.purge)
		}
	})
}

// readRecreated reads the mirrors of recreated streams back once they are at rest, and everything after them.
func (l *Workload) readRecreated(i int, done *bool) {
	if i == len(l.Rebirths) || l.Rebirths[i].GivenUp {
		*done = true
		return
	}
	b := l.Rebirths[i]
	again := func() { l.later(func() { l.readRecreated(i, done) }) }
	if b.Life < 2 || b.Sent <= b.spec.Count || b.spec.PurgeMirror && !b.Purged {
		again() // the scenario is still running
		return
	}
	l.ask(request{subject: "$JS.API.STREAM.INFO." + b.mirror()}, func(m *message) {
		var info mirrorState
		b.Error = ""
		if json.Unmarshal(m.payload, &info) != nil || info.Error != nil && !l.world.Rotten() {
			again()
			return
		}
		if info.Mirror.Error != nil {
			b.Error = info.Mirror.Error.Description
		}
		switch {
		case info.Error != nil:
			*done = true
		case info.State.Last < uint64(b.Sent) && (b.Purged || !strings.Contains(b.Error, "was recreated")) && !l.world.Rotten():
			again()
		default:
			b.readAll(&info, func() { l.readRecreated(i+1, done) })
		}
	})
}

func (b *Recreated) readAll(info *mirrorState, done func()) {
	var reads []func(done func())
	for seq := max(info.State.First, 1); seq <= info.State.Last; seq++ {
		reads = append(reads, func(done func()) { b.readSeq(seq, done) })
	}
	scenario.InTurn(reads, func() {
		b.Read = true
		done()
	})
}

func (b *Recreated) readSeq(seq uint64, done func()) {
	ask := request{subject: "$JS.API.DIRECT.GET." + b.mirror(), body: fmt.Appendf(nil, `{"seq":%d}`, seq)}
	b.load.ask(ask, func(m *message) {
		if m.status != 0 && m.status != 404 && !b.load.world.Rotten() {
			b.load.later(func() { b.readSeq(seq, done) })
			return
		}
		if life, err := strconv.Atoi(string(m.payload)); m.status == 0 && err == nil {
			b.Seqs, b.Lives = append(b.Seqs, seq), append(b.Lives, life)
		}
		done()
	})
}
