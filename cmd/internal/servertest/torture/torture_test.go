//go:build unix

package torture

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/cmd/internal/servertest/testbed/nemesis"
	"weir/linearizability/history"
	"weir/spec/soak"
)

func freePorts(t *testing.T) int {
	t.Helper()
	soak.Only(t, soak.Ports)
	port, err := testbed.FreePorts()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// lines passes what is written to the log of the test.
type lines struct{ t *testing.T }

func (l lines) Write(p []byte) (int, error) {
	l.t.Log(strings.TrimRight(string(p), "\n"))
	return len(p), nil
}

// TestClusterSurvivesAShortTorture is the short form of the whole: a cluster on loopback, a few seconds, the faults that
// take little time. What must happen is waited for, and what clients saw is judged.
func TestClusterSurvivesAShortTorture(t *testing.T) {
	soak.Only(t, soak.Elections)
	report, err := Run(t.Context(), Options{
		Duration: 6 * time.Second, Out: lines{t},
		Cluster: testbed.Options{
			Nodes: 3, Dir: t.TempDir(), Network: "off", Port: freePorts(t),
			Command: []string{os.Args[0], "server"},
		},
		Nemesis: nemesis.Options{
			Seed: 1, Quiet: 300 * time.Millisecond, Hold: 700 * time.Millisecond,
			Faults: []string{"kill-leader", "pause-leader", "isolate-leader", "isolate-kill-leader", "step-down", "one-way"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Log(report)
	if len(report.Findings) > 0 {
		t.Errorf("%d violations", len(report.Findings))
	}
	if len(report.Gaps) > 0 {
		t.Errorf("not checked: %q", report.Gaps)
	}
	if report.OK == 0 || report.Acks == 0 || report.Watched == 0 || len(report.Kinds) == 0 {
		t.Error("nothing happened")
	}
}

// TestDataOfAnEarlierRunIsRefused: old data would contain messages that no client of this run published.
func TestDataOfAnEarlierRunIsRefused(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, testbed.ServerName(1)), 0o755); err != nil {
		t.Fatal(err)
	}
	_, err := Run(t.Context(), Options{Cluster: testbed.Options{Nodes: 3, Dir: dir, Network: "off", Port: freePorts(t)}})
	if err == nil || !strings.Contains(err.Error(), "is there already") {
		t.Errorf("the run ended with %v", err)
	}
}

func TestTheVerdictSaysIfNoFaultWasInjected(t *testing.T) {
	for fault, want := range map[string]bool{"split": true, "none": false} {
		var report Report
		report.count(&run{options: Options{Nemesis: nemesis.Options{Faults: []string{fault}}}, log: record.NewLog(), outages: newOutages()})
		if _, verdict, _ := strings.Cut(report.String(), "\nverdict"); strings.Contains(verdict, faultsMissed) != want {
			t.Errorf("with --faults %s, the verdict is %s", fault, verdict)
		}
	}
}

// TestOldIDsAreSentAgain: a resent id keeps its subject, but not its outdated expected sequences.
func TestOldIDsAreSentAgain(t *testing.T) {
	r := &run{options: Options{Cluster: testbed.Options{Nodes: 3}, Nemesis: nemesis.Options{Seed: 1}}, log: record.NewLog()}
	c := r.newClient("publisher", 0)
	subjects, again := map[string]string{}, 0
	for range 3 * sentMax {
		d := c.resend(&target{name: mainStream, prefix: mainPrefix, keys: mainKeys})
		if subject, sent := subjects[d.MsgID]; sent && d.MsgID != "" {
			again++
			if d.Subject != subject || d.ExpectLast.Set || d.ExpectSubject.Set {
				t.Fatalf("%s was sent on %s, and again as %+v", d.MsgID, subject, d)
			}
		}
		subjects[d.MsgID] = d.Subject
		c.remember(d)
	}
	if again == 0 || len(c.sent) > sentMax {
		t.Errorf("%d were sent again, %d are remembered", again, len(c.sent))
	}
}

// TestProbesKeepAwayFromLeaders: a quiet stream is written through servers that neither lead it nor have just now.
func TestProbesKeepAwayFromLeaders(t *testing.T) {
	var l leaders
	apart := func() (all []int) {
		for i := range 3 {
			if l.apart("Q0", testbed.ServerName(i)) {
				all = append(all, i)
			}
		}
		return all
	}
	if got := apart(); got != nil {
		t.Errorf("nothing is known, and %v are apart", got)
	}
	l.note("Q0", testbed.ServerName(1))
	if got := apart(); !slices.Equal(got, []int{0, 2}) {
		t.Errorf("n2 leads, and %v are apart", got)
	}
	l.note("Q0", testbed.ServerName(2))
	l.note("Q0", testbed.ServerName(2))
	if got := apart(); !slices.Equal(got, []int{0}) {
		t.Errorf("n3 leads after n2, and %v are apart", got)
	}
	is := l.of["Q0"]
	is.since = is.since.Add(-2 * readOnlyFor)
	l.of["Q0"] = is
	if got := apart(); !slices.Equal(got, []int{0, 1}) {
		t.Errorf("n3 has led for long, and %v are apart", got)
	}
}

// TestStaleReadOfAQuietStreamIsSeen: each way of asking that a sentry has, answered from before a write, is found.
func TestStaleReadOfAQuietStreamIsSeen(t *testing.T) {
	q := quiet(1)
	for _, stale := range []history.Record{
		{Kind: history.GetLast, Subject: q.prefix + ".>"}, {Kind: history.GetLast, Subject: q.subject(0)}, {Kind: history.Info},
	} {
		r := rightRun()
		r.options.Cluster.Nodes = 3
		first, second := write(r, q.name, q.subject(0), 1), write(r, q.name, q.subject(0), 2)
		r.finals[q.name] = final(q.name, q.subject(0), first)
		r.finals[q.name].Count, r.finals[q.name].Last = 2, 2
		r.finals[q.name].Messages = append(r.finals[q.name].Messages, history.Message{Seq: 2, Subject: q.subject(0), Value: second})
		stale.Stream = q.name
		r.log.Configure(&jetstream.StreamConfig{Name: q.name})
		stale.Seq = 1
		if stale.Kind == history.GetLast {
			stale.Value = first
		} else {
			stale.First, stale.Messages = 1, 1
		}
		succeed(r, stale)
		r.judge()
		if !slices.ContainsFunc(r.report.Findings, func(f Finding) bool { return f.Class == "not-linearizable" }) {
			t.Errorf("found only %+v", r.report.Findings)
		}
	}
}

// TestOutageIsMeasuredWhileAMajorityCouldWork: time without a majority does not count as an outage.
func TestOutageIsMeasuredWhileAMajorityCouldWork(t *testing.T) {
	o := newOutages()
	o.change(0, true, "nothing")
	o.success(10)
	o.success(30)
	o.change(40, false, "kill-all")
	o.success(45)
	o.change(1000, true, "after kill-all")
	o.success(1070)
	o.change(1080, true, "kill-leader")
	o.success(1120)
	o.alive(1130, 0)
	stall := int64(pulseMax) + 1
	o.success(1130 + stall)
	o.alive(1131+stall, time.Duration(stall))
	o.success(1150 + stall)
	want := map[string]int64{"nothing": 20, "after kill-all": 70, "kill-leader": 40}
	for cause, gap := range want {
		if o.byKind[cause] != gap {
			t.Errorf("%s: an outage of %d, want %d", cause, o.byKind[cause], gap)
		}
	}
	if o.longest != 70 || o.during != "after kill-all" {
		t.Errorf("the longest is %d, %s", o.longest, o.during)
	}
}

// TestJudgeSeesWhatIsWrong plants one fault after the other into an observation that is right.
func TestJudgeSeesWhatIsWrong(t *testing.T) {
	for _, c := range []struct {
		class string
		plant func(r *run)
	}{
		{"", func(*run) {}},
		{"acknowledged-lost", func(r *run) { r.finals[mainStream].Messages = nil }},
		{"not-linearizable", func(r *run) { // a read that misses what was acknowledged before it began
			read(r, mainStream, 0, 0)
		}},
		{"consumer-redelivered", func(r *run) {
			deliver(r, consumers[0].Name, 2).Return += int64(time.Hour)
		}},
		{"watch", func(r *run) {
			w := r.log.Watches()[0]
			w.Saw(1, bucket.subject(0), record.Payload(w.Updates()[0].Value, 0))
		}},
		{"created-over", func(r *run) {
			id := write(r, bucket.name, bucket.subject(0), 2)
			r.log.Ops()[id-1].CreatesKey = true
			r.finals[bucket.name].Messages[0].Seq, r.finals[bucket.name].Messages[0].Value = 2, id
			r.finals[bucket.name].Last = 2
		}},
		{"wrong", func(r *run) { r.wrong("something") }},
		{"crash", func(r *run) { r.crashes = append(r.crashes, "n1") }},
	} {
		r := rightRun()
		c.plant(r)
		r.judge()
		classes := map[string]bool{}
		for _, f := range r.report.Findings {
			classes[f.Class] = true
		}
		if c.class == "" && len(classes) != 0 || c.class != "" && !classes[c.class] {
			t.Errorf("want %q, found %+v", c.class, r.report.Findings)
		}
	}
}

// rightRun is a run of a correct cluster: one message, consumed and acknowledged, and one key, watched.
func rightRun() *run {
	r := &run{log: record.NewLog(), report: &Report{}, finals: map[string]*record.Final{}}
	r.log.Configure(&jetstream.StreamConfig{Name: mainStream})
	r.log.Configure(&jetstream.StreamConfig{Name: bucket.name, MaxMsgsPerSubject: 1})
	subject := (&target{prefix: mainPrefix}).subject(3)
	id := write(r, mainStream, subject, 1)
	r.finals[mainStream] = final(mainStream, subject, id)
	read(r, mainStream, 1, id)
	for i := range consumers {
		d := deliver(r, consumers[i].Name, 1)
		ack := succeed(r, history.Record{Kind: history.Ack, Stream: mainStream, At: 1})
		ack.Consumer, ack.Delivery = d.Consumer, d.ID
	}
	id = write(r, bucket.name, bucket.subject(0), 1)
	r.finals[bucket.name] = final(bucket.name, bucket.subject(0), id)
	r.log.Watch("w", bucket.name, 0).Saw(1, bucket.subject(0), record.Payload(id, 0))
	return r
}

func final(_, subject string, id uint64) *record.Final {
	return &record.Final{First: 1, Count: 1, Final: history.Final{
		Last: 1, Messages: []history.Message{{Seq: 1, Subject: subject, Value: id}},
	}}
}

// write is a publish that was acknowledged.
func write(r *run, stream, subject string, seq uint64) uint64 {
	return succeed(r, history.Record{Kind: history.Publish, Stream: stream, Subject: subject, Seq: seq}).ID
}

// read is a read of the last message of the stream.
func read(r *run, stream string, seq, value uint64) {
	succeed(r, history.Record{Kind: history.GetLast, Stream: stream, Subject: (&target{prefix: mainPrefix}).subject(3), Seq: seq, Value: value})
}

// deliver is a delivery of the only message of the main stream.
func deliver(r *run, consumer string, attempt uint64) *record.Op {
	m := r.finals[mainStream].Messages[0]
	op := succeed(r, history.Record{Kind: history.Deliver, Stream: mainStream, Subject: m.Subject, Seq: m.Seq, Value: m.Value})
	op.Consumer, op.ConsumerSeq, op.Attempt = consumer, attempt, attempt
	return op
}

// succeed records an operation that begins after all earlier ones have ended.
func succeed(r *run, request history.Record) *record.Op {
	op := r.log.NewClient().Begin(request)
	op.Outcome, op.Call, op.Return = history.OK, int64(2*op.ID), int64(2*op.ID+1)
	return op
}
