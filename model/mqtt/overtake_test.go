package mqtt

import (
	"testing"

	"weir/model/cost"
	"weir/model/mqtt/internal/queue"
	"weir/model/rules"
)

func TestWhatOvertakesTheJobsOfAWorker(t *testing.T) {
	const worker, boss, service, jobs = 1, 2, 3, 5
	answer := publishOp(service, "answer", 0, 1)
	for name, c := range map[string]struct {
		message   Op
		jobBytes  int
		oldJobs   bool
		queuedMax int
		overtakes bool
	}{
		"another client and topic":       {message: answer, overtakes: true},
		"jobs fill the window's bytes":   {message: answer, jobBytes: WindowBytesMax, overtakes: true},
		"the same client":                {message: publishOp(boss, "answer", 0, 1)},
		"the same topic":                 {message: publishOp(service, "jobs", 0, 1)},
		"it needs a place in the window": {message: publishOp(service, "answer", 1, 1)},
		"the jobs have no keys":          {message: answer, oldJobs: true},
		"the queue is too long":          {message: answer, queuedMax: 2 * jobs},
	} {
		f := newFixture()
		if c.oldJobs {
			f.version = rules.V7
		}
		if c.queuedMax != 0 {
			f.queues.LengthMax = c.queuedMax
		}

		login := connectOp(worker, "worker")
		login.Login.Window = 1
		f.do(login, subscribeOp(worker, ">"), connectOp(boss, "boss"), connectOp(service, "service"))
		for range jobs {
			f.do(publishOp(boss, "jobs", 1, c.jobBytes))
		}
		f.version = rules.Latest
		f.reload(t)
		f.do(c.message)
		f.reload(t)
		f.Audit()

		offered := f.byClientID["worker"].Offered(1)
		if got := len(offered) == 1 && offered[0].Overtakes; got != c.overtakes {
			t.Errorf("%s: after the first job the worker is offered %+v", name, offered)
		}
	}
}

func TestAQueueIsIndexedInSlicesWhileItMoves(t *testing.T) {
	const worker, boss, jobs, run = 1, 2, 50, 4
	for acksPerSlice := range 2 * run {
		f := newFixture()
		f.queues.RunLength = run
		login := connectOp(worker, "worker")
		login.Login.Window = 1
		f.do(login, subscribeOp(worker, ">"), connectOp(boss, "boss"))
		for range jobs {
			f.do(publishOp(boss, "jobs", 1, 1))
		}

		s := f.byClientID["worker"]
		next := func(topic string) uint64 { return f.NextWaiting(s, TopicKey([]byte(topic)), new(cost.Work(1))) }
		rounds := 0
		for ; next("answer") == 0; rounds++ {
			for range acksPerSlice {
				f.do(Op{Kind: Ack, Conn: worker, PacketID: PacketID(s.window.Counters().LastNumber)})
			}
			f.do(publishOp(boss, "jobs", 1, 1))
		}
		f.do(publishOp(boss, "jobs", 1, 1), publishOp(boss, "jobs", 1, 1), publishOp(boss, "last", 1, 1))

		got := [...]uint64{next("jobs"), next("last"), next("answer")}
		want := [...]uint64{s.queue.Front().Seq, f.last, queue.NothingWaits}
		if got != want || rounds < jobs/(2*run) {
			t.Errorf("with %d acks for each of %d slices the answers are %v, want %v", acksPerSlice, rounds, got, want)
		}
	}
}
