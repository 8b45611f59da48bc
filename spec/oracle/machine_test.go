package oracle_test

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/spec/gate"
	"weir/spec/oracle"
	"weir/spec/soak"
)

// defaultChecks is the number of cases that a property gets in the gate or the soak.
var defaultChecks = soak.Cases(1000, 2000)

func TestMain(m *testing.M) {
	// A failing run is printed whole; files of it would only lie about. -rapid.checks asks for more or fewer runs, -rapid.seed for
	// others: without it the same code makes the same runs.
	for name, value := range map[string]string{"rapid.nofailfile": "true", "rapid.checks": fmt.Sprint(defaultChecks)} { // order-free: flags
		if err := flag.Set(name, value); err != nil {
			panic(err)
		}
	}
	flag.Parse()
	os.Exit(m.Run())
}

// machineRun drives a state machine and the oracle with the same commands. It keeps what storage would keep: message
// bodies, the sections of the last checkpoint, the log since.
type machineRun struct {
	t      *rapid.T
	config *jsapi.StreamConfig
	// steps caches the result of allSteps.
	steps map[string]func()
	// first is the configuration at birth.
	first   *jsapi.StreamConfig
	version uint64
	machine *stream.Machine
	oracle  *oracle.Stream
	now     int64
	index   uint64

	bodies   map[uint64]oracle.Draft
	sections map[uint64][]byte
	log      [][]byte
	ids      map[string]uint64
	nextID   uint64
	handoffs []delivered
	trace    []string
	// often are steps that are drawn more often than usual.
	often []string
	// extended says that most consumers have options in their metadata.
	extended bool
	// sourced says that consumers may feed other streams.
	sourced bool
	// seals says that an update may seal the stream.
	seals bool
	// namesInputs says that most messages have the header Weir-Once.
	namesInputs bool
	scale       consumer.Scale

	// batch gathers the commands of the next entry, expect what each has to answer.
	batch  []command.Command
	expect []expectation
}

// delivered remembers a handoff for later acknowledgements.
type delivered struct {
	name                  string
	seq, cseq, deliveries uint64
}

// expectation says what the effects of one command have to say, in the form that describe gives them.
type expectation struct {
	what, want string
}

var limits = jsapi.Limits{Clustered: true, Account: jsapi.Unlimited()}

func newMachineRun(t *rapid.T, config *jsapi.StreamConfig) *machineRun {
	r := &machineRun{
		t: t, now: 1_700_000_000_000_000_000, bodies: map[uint64]oracle.Draft{}, sections: map[uint64][]byte{},
		ids: map[string]uint64{}, nextID: 1, version: 1,
	}
	r.config = config
	if err := r.config.Normalize(&limits, false); err != nil {
		t.Fatalf("config %+v: %v", r.config, err)
	}
	r.first = r.config
	r.machine = r.birth()
	r.oracle = oracle.New(r.config)
	r.oracle.Clock = r.now
	r.trace = append(r.trace, brief(r.config))
	return r
}

func (r *machineRun) birth() *stream.Machine {
	return stream.New(stream.Options{
		Account: "A", Name: r.first.Name, Config: r.first, ConfigVersion: 1, Created: 1, Incarnation: 7, Scale: r.scale,
		Slice: rapid.SampledFrom([]int{0, 1, 4}).Draw(r.t, "slice"),
	})
}

// do adds a command to the batch. The oracle has carried it out already, with the answer want.
func (r *machineRun) do(c command.Command, what, want string) {
	r.batch = append(r.batch, c)
	r.expect = append(r.expect, expectation{what, want})
	r.trace = append(r.trace, fmt.Sprintf("%d: %s -> %s", r.now%1_000_000_000_000, what, want))
}

// apply applies commands as one entry and carries out its storage effects.
func (r *machineRun) apply(commands ...command.Command) *effect.List {
	entry := command.AppendHeader(nil, r.now, r.index)
	for i := range commands {
		entry = command.Append(entry, &commands[i])
	}
	for !r.machine.PrepareEntry(entry) {
		r.machine.Work()
	}
	if r.index%4 == 0 { // most entries meet the leftovers of earlier removals
		r.machine.Work()
	}
	out := new(effect.List)
	r.index++
	r.machine.Apply(r.index, entry, out)
	r.log = append(r.log, entry)
	r.store(out.Effects)
	return out
}

// flush applies the batch and compares answers, bodies and state.
func (r *machineRun) flush() {
	if len(r.batch) == 0 {
		return
	}
	before := map[uint64]bool{}
	for _, s := range r.machine.Consumers() {
		before[s.ID()] = r.machine.Deliverable(s.ID()).Any()
	}
	out := r.apply(r.batch...)
	byCommand := map[int32][]effect.Effect{}
	for _, e := range out.Effects {
		byCommand[e.Cmd] = append(byCommand[e.Cmd], e)
	}
	for i, e := range r.expect {
		r.compare(e.what, describe(byCommand[int32(i)], int32(i), r.batch[i].Kind), e.want)
	}
	r.batch, r.expect = nil, nil
	r.compareExceeded(out.Effects)
	r.compareRepublished(out.Effects)
	r.compareFailed()
	r.compareState()
	for _, s := range r.machine.Consumers() {
		if was, known := before[s.ID()]; known && !was && r.machine.Deliverable(s.ID()).Any() {
			woken := slices.ContainsFunc(out.Effects, func(e effect.Effect) bool {
				return e.Kind == effect.Wake && e.Consumer == s.ID()
			})
			if !woken {
				r.fail("consumer %s has something to deliver and was not woken", s.Name())
			}
		}
	}
}

func (r *machineRun) fail(format string, args ...any) {
	r.t.Helper()
	r.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(r.trace, "\n"))
}

func (r *machineRun) compare(what, got, want string) {
	if got != want && withoutReasons(got) != withoutReasons(want) {
		r.t.Helper()
		r.fail("%s\nmachine: %s\noracle:  %s", what, got, want)
	}
}

// describe prints the answer to one command.
func describe(effects []effect.Effect, ordinal int32, kind command.Kind) string {
	if kind == command.PublishFast {
		return describeFast(effects, ordinal)
	}
	var b strings.Builder
	results := 0
	for _, e := range effects {
		if e.Cmd != ordinal {
			continue
		}
		switch {
		case e.Kind == effect.Result && e.Err != nil:
			results++
			fmt.Fprintf(&b, "error %d %q ", e.Err.ErrCode, e.Err.Description)
		case e.Kind == effect.Result && kind == command.Publish:
			results++
			fmt.Fprintf(&b, "seq %d duplicate %v ", e.Seq, e.Duplicate)
		case e.Kind == effect.Result && kind == command.PublishBatch:
			results++
			fmt.Fprintf(&b, "batch %s of %d, last %d duplicate %v", e.BatchID, e.Count, e.Seq, e.Duplicate)
		case e.Kind == effect.Result && kind == command.Purge:
			results++
			fmt.Fprintf(&b, "purged %d ", e.Count)
		case e.Kind == effect.Result && (kind == command.Ack || kind == command.Term):
			results++
			fmt.Fprintf(&b, "answered %v ", e.Confirm)
		case e.Kind == effect.Result && kind == command.DeadLetter:
			results++
			fmt.Fprint(&b, "stored ", e.Seq != 0)
		case e.Kind == effect.Result:
			results++
		case e.Kind == effect.Handoff:
			fmt.Fprintf(&b, "%d/%d x%d pending %d, ", e.Seq, e.ConsumerSeq, e.Deliveries, e.Pending)
		case e.Kind == effect.Delivered:
			fmt.Fprintf(&b, "%d delivered, stop %d ", e.Count, e.Stop)
		}
	}
	if wanted := 1; results != wanted && kind != command.Tick && kind != command.TickToFailure {
		fmt.Fprintf(&b, "%d results", results)
	}
	return strings.TrimSpace(b.String())
}

// store carries out storage effects.
func (r *machineRun) store(effects []effect.Effect) {
	for _, e := range effects {
		switch e.Kind {
		case effect.Store:
			if _, there := r.bodies[e.Seq]; there {
				r.fail("message %d is stored twice", e.Seq)
			}
			r.bodies[e.Seq] = oracle.Draft{Subject: string(e.Subject), Header: string(e.Header), Payload: string(e.Payload)}
		case effect.ForgetSet:
			for seq, ok := e.Seqs.First(); ok; seq, ok = e.Seqs.Next(seq + 1) {
				delete(r.bodies, seq)
			}
		case effect.Forget:
			for seq := range r.bodies { // order-free: each is judged on its own
				if seq >= e.Seq && seq <= e.LastSeq {
					delete(r.bodies, seq)
				}
			}
		}
	}
}

// compareExceeded compares the reports of messages that reached max_deliver.
func (r *machineRun) compareExceeded(effects []effect.Effect) {
	got := map[string][]uint64{}
	for _, e := range effects {
		if e.Kind == effect.MaxDeliveries {
			name := r.nameOf(e.Consumer)
			got[name] = append(got[name], e.Seq)
		}
	}
	for _, c := range r.oracle.Consumers {
		want := slices.Sorted(slices.Values(c.Exceeded))
		c.Exceeded = nil
		r.compare("exceeded of "+c.Name, fmt.Sprint(slices.Sorted(slices.Values(got[c.Name]))), fmt.Sprint(want))
	}
}

// compareRepublished compares what is published again.
func (r *machineRun) compareRepublished(effects []effect.Effect) {
	var got []oracle.Republished
	for _, e := range effects {
		if e.Kind == effect.Republish {
			got = append(got, oracle.Republished{Seq: e.Seq, Before: e.PrevSeq, To: string(e.Subject)})
		}
	}
	r.compare("republished", fmt.Sprint(got), fmt.Sprint(r.oracle.Republished))
	r.oracle.Republished = nil
}

func (r *machineRun) nameOf(id uint64) string {
	for name, known := range r.ids { // order-free: ids are unique
		if known == id {
			return name
		}
	}
	return ""
}

// compareState compares everything that can be asked for.
func (r *machineRun) compareState() {
	m, o := r.machine, r.oracle
	s := m.State()
	counts, _ := m.SubjectCounts(">", 0, 100_000)
	perSubject := map[string]uint64{}
	for _, c := range counts {
		perSubject[c.Subject] = c.Msgs
	}
	var deleted []uint64
	if len(o.Messages) > 0 {
		deleted = o.Deleted()
	}
	first := int64(0)
	if len(o.Messages) > 0 {
		first = o.Messages[0].Time
	}
	r.compare("state",
		fmt.Sprint(s.Msgs, s.Bytes, s.FirstSeq, s.LastSeq, int64(s.FirstTime), int64(s.LastTime), s.NumSubjects, s.NumDeleted, m.Deleted(100_000)),
		fmt.Sprint(len(o.Messages), o.Bytes(), o.First, o.Last, first, o.LastTime, len(perSubject), len(deleted), deleted))
	if want := o.PerSubject(""); !maps.Equal(perSubject, want) {
		r.fail("subjects %v, oracle has %v", perSubject, want)
	}
	if has := m.Copied(); has.Incarnation != o.Copied.Incarnation || has.Through != o.Copied.Through {
		r.fail("copied %+v, oracle has %+v", has, o.Copied)
	}
	for name, has := range o.Sourced { // order-free: each is compared by itself
		r.compare("copied of "+name, fmt.Sprint(m.Sourced(name)), fmt.Sprint(has))
	}
	if m.ScheduleDeadline() != o.NextDue() {
		r.fail("the next schedule is due at %d, in the oracle at %d", m.ScheduleDeadline(), o.NextDue())
	}
	bodies := map[uint64]oracle.Draft{}
	for _, msg := range o.Messages {
		bodies[msg.Seq] = oracle.Draft{Subject: msg.Subject, Header: msg.Header, Payload: msg.Payload}
	}
	if !maps.Equal(bodies, r.bodies) {
		r.fail("bodies\nstored: %v\noracle: %v", r.bodies, bodies)
	}
	if len(m.Consumers()) != len(o.Consumers) {
		r.fail("%d consumers, oracle has %d", len(m.Consumers()), len(o.Consumers))
	}
	for _, c := range o.Consumers {
		info, ok := m.ConsumerInfo(c.Name)
		if !ok {
			r.fail("consumer %s does not exist", c.Name)
		}
		if owed := m.ConsumerByName(c.Name).LowestOwed(); owed != c.LowestOwed() {
			r.fail("consumer %s owes from %d on, in the oracle from %d on", c.Name, owed, c.LowestOwed())
		}
		r.compare("credit of "+c.Name, fmt.Sprint(m.ConsumerByName(c.Name).Credit()), fmt.Sprint(c.Credit()))
		d := m.Deliverable(r.ids[c.Name])
		r.compare("consumer "+c.Name,
			fmt.Sprint(info.Delivered.Consumer, info.Delivered.Stream, " floor ", info.AckFloor.Consumer, info.AckFloor.Stream,
				" acks ", info.NumAckPending, " redelivered ", info.NumRedelivered, " pending ", info.NumPending, d.Any()),
			fmt.Sprint(c.Delivered.Consumer, c.Delivered.Stream, " floor ", c.Floor.Consumer, c.Floor.Stream,
				" acks ", len(c.Pending), " redelivered ", c.NumRedelivered(), " pending ", c.NumPending(), c.Deliverable()))
	}
	if due := o.Deadline(); due != 0 && (m.Deadline() == 0 || m.Deadline() > due) {
		r.fail("deadline %d, oracle has %d", m.Deadline(), due)
	}
}

// checkpoint saves the sections that changed.
func (r *machineRun) checkpoint() {
	saveSections(r.machine, r.sections, r.index%2 == 0)
	r.log = nil
	ids := slices.Sorted(maps.Keys(r.sections))
	if whole := r.machine.Sections(nil); !slices.Equal(whole, ids) {
		r.fail("sections %x, saved were %x", whole, ids)
	}
	for _, id := range ids {
		if data, _ := r.machine.AppendSection(nil, id); !bytes.Equal(data, r.sections[id]) && !reencodes(id) {
			r.fail("section %x changed and was not dirty", id)
		}
	}
	r.trace = append(r.trace, "checkpoint")
}

// reencodes says that a section may encode differently without being dirty: rows of messages that are gone (kind 2), and
// the duplicate window (kind 5), whose bounds are in the head.
func reencodes(id uint64) bool { return id>>56 == 2 || id>>56 == 5 }

func (r *machineRun) restart() {
	r.recover()
	r.compareState()
}

// recover replaces the machine with one that is loaded from the checkpoint and the log.
func (r *machineRun) recover() {
	m := r.birth()
	ids := slices.Sorted(maps.Keys(r.sections))
	for _, i := range rapid.Permutation(ids).Draw(r.t, "order") {
		if err := m.RestoreSection(i, r.sections[i]); err != nil {
			r.fail("restore: %v", err)
		}
	}
	if err := m.Restored(); err != nil {
		r.fail("restore: %v", err)
	}
	for i, entry := range r.log {
		var out effect.List
		m.Apply(r.index-uint64(len(r.log)-1-i), entry, &out)
	}
	r.compare("digest after restart", fmt.Sprint(m.Digest(), m.Applied()), fmt.Sprint(r.machine.Digest(), r.machine.Applied()))
	r.machine = m
	r.trace = append(r.trace, "restart")
}

// TestMachineAgreesWithOracle runs random sequences on both. ORACLE_SEQUENCES=100000 asks for that many of 50 steps, with one line for
// each thousand if -v is given; ORACLE_FROM skips that many sequences.
func TestMachineAgreesWithOracle(t *testing.T) {
	long := os.Getenv("ORACLE_SEQUENCES")
	if long == "" {
		rapid.Check(sampled(t), short(startMachine))
		return
	}
	const batch = 1000
	from, _ := strconv.Atoi(os.Getenv("ORACLE_FROM"))
	count, err := strconv.Atoi(long)
	if err != nil {
		t.Fatal(err)
	}
	for first := from; first < from+count; first += batch {
		t.Run(fmt.Sprintf("%d-%d", first, first+batch-1), func(t *testing.T) {
			setFlag(t, "rapid.seed", 1_000_003*first+1)
			setFlag(t, "rapid.checks", min(batch, from+count-first))
			rapid.Check(t, func(t *rapid.T) { starts[first/batch%len(starts)](t).run(50) })
		})
	}
}

// starts are the kinds of sequences that take turns in a long run.
var starts = []func(*rapid.T) *machineRun{startMachine, startExtensions, startMachine, startSchedules, startCounters, startSourced, startClockSteps}

func startMachine(t *rapid.T) *machineRun { return newMachineRun(t, drawConfig(t)) }

// sampled leaves most cases of the test's property to the gate, unless -rapid.checks has asked for another number. It returns t.
func sampled(t *testing.T) *testing.T {
	if flag.Lookup("rapid.checks").Value.String() == fmt.Sprint(defaultChecks) {
		setFlag(t, "rapid.checks", gate.Sample(t, defaultChecks))
	}
	return t
}

// short returns a property that runs up to 60 steps after start.
func short(start func(*rapid.T) *machineRun) func(*rapid.T) {
	return func(t *rapid.T) { start(t).run(rapid.IntRange(5, 60).Draw(t, "steps")) }
}

func (r *machineRun) run(steps int) {
	for range steps {
		r.step()
	}
	r.flush()
}
