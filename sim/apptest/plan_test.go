//go:build unix

package apptest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/sim/internal/testcluster"
)

// runOf returns a run in which the test sends requests, such as "publish a.b Header", that are separated by commas.
func runOf(requests string) (r result) {
	for request := range strings.SplitSeq(requests, ",") {
		words := append(strings.Fields(request), "")
		op := testcluster.Operation{Verb: words[0], Subject: words[1], Headers: words[2]}
		r.Messages = append(r.Messages, testcluster.Recorded{Process: testName, Kind: testcluster.Request, Operation: op})
	}
	return r
}

func TestNamesKeepOnlyWhatIsTheSameInEachRun(t *testing.T) {
	const always = "put S3.sock, put S3.hat, put S3.shoe, ack JOBS.a, ack JOBS.b, ack JOBS.c, publish v1.paid, publish v1.sent, " +
		"publish signup, publish charge, publish refund, publish wallet, publish wallet Id, publish dev1/t, publish dev2/t, publish dev3/t"
	v := learnVocabulary([]result{
		runOf(always + ", publish job.new.qx, publish at.1700"),
		runOf(always + ", publish job.new.zk, publish at.1701"),
		runOf(always + ", publish job.new.mw, publish at.1701"),
	})
	for request, want := range map[string]string{ // order-free: independent cases
		"put S3.sock":        "put S3.*",
		"ack JOBS.b":         "ack JOBS.b",
		"publish v1.paid":    "publish v1.paid",
		"publish charge":     "publish charge",
		"publish dev2/t":     "publish */t",
		"publish job.new.ab": "publish job.new.*",
		"publish at.1701":    "publish at.*",
		"publish wallet":     "publish wallet without headers",
		"publish wallet Id":  "publish wallet with Id",
		// These occur only after a fault.
		"put S3.journal":    "put S3.journal",
		"publish undo.7":    "publish undo.*",
		"publish charge Id": "publish charge with Id",
	} {
		m := runOf(request).Messages[0]
		if got := v.kindOf(m).operation; got != want || !m.Operation.Fits(got) {
			t.Errorf("%q is named %q, want %q", request, got, want)
		}
	}
}

func TestTheSimplestCasesComeFirstAndChecksAreSpared(t *testing.T) {
	run := runOf("call STREAM.CREATE.A" + strings.Repeat(", publish a.x", 4) + strings.Repeat(", publish a.y", 2) + ", publish a.z, publish a.z, get A")
	p := newPlan(&Options{Faults: []string{lose}}, []result{run, run, run})
	var order []int
	for len(p.queue) > 0 {
		f := p.next()[0]
		if order = append(order, f.Nth); f.Operation != "publish a.*" {
			t.Errorf("a fault aims at %q", f.Operation)
		}
	}
	if want := []int{1, 2, 7, 8, 5, 3, 4, 6}; !slices.Equal(order, want) {
		t.Errorf("the messages are struck in the order %v, want %v", order, want)
	}
}

func TestAReplayTakesNoSubjectForHeaders(t *testing.T) {
	messages := runOf("publish deposits").Messages
	if forms := presentForms(fault{Process: testName, Operation: "publish withdrawals"}, messages, 0); forms != nil {
		t.Errorf("the fault would aim at %q", forms)
	}
}

func TestAHoldOutlastsTheAckWaitAndIsNotRepeatedInVain(t *testing.T) {
	for _, c := range []struct {
		overtaken []int
		left      int
	}{{overtaken: nil, left: 0}, {overtaken: []int{0}, left: 2}} {
		run := runOf("put A.b")
		run.Expiry = 30 * time.Second
		p := newPlan(&Options{Faults: []string{hold}}, []result{run})
		survived := result{faults: p.next()}
		survived.FaultsMet, survived.Overtaken = 1, c.overtaken
		if p.survived(survived); len(p.queue) != c.left || survived.faults[0].Seconds != 32 {
			t.Errorf("after %v, overtaken %v, the queue has %v", survived.faults, c.overtaken, p.queue)
		}
	}
}
