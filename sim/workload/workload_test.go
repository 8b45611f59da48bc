package workload

import (
	"testing"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/trace"
	"weir/sim/world"
)

func TestRepliesAreRead(t *testing.T) {
	m, ok := response.ParseDelivery([]byte("$JS.ACK.ORDERS.c0.2.7.9.1767225600000000001.3"))
	if want := (response.Delivery{Count: 2, StreamSeq: 7, ConsumerSeq: 9, Pending: 3, Time: 1767225600000000001}); !ok || m != want {
		t.Fatalf("%+v, %v", m, ok)
	}
	for _, wrong := range []string{"", "$JS.ACK.S.c.1.1.1.1", "$JS.ACK.S.c.1.x.1.1.1", "a.b.c.d.1.1.1.1.1"} {
		if _, ok := response.ParseDelivery([]byte(wrong)); ok {
			t.Errorf("%q was read", wrong)
		}
	}
}

func TestValuesThatWereChangedAreNotValues(t *testing.T) {
	for payload, want := range map[string]uint64{
		"#12:": 12, "#12:" + filler[:3]: 12, "#12:" + filler: 12, "#12:" + filler[1:]: 0, "12:abc": 0, "#:": 0, "#x:": 0, "": 0, "#12": 0,
		string(payloadOf(12, 40)): 12, "#13" + string(payloadOf(12, 40)[3:]): 0,
	} {
		if got := valueOf([]byte(payload)); got != want {
			t.Errorf("value of %q is %d, want %d", payload, got, want)
		}
	}
}

func TestHeadersAreRead(t *testing.T) {
	header := []byte("NATS/1.0 404 Message Not Found\r\nNats-Sequence: 12\r\nNats-Subject:a.b\r\n\r\n")
	if response.Status(header) != 404 || response.Field(header, "Nats-Sequence") != "12" || response.Field(header, "Nats-Subject") != "a.b" || response.Field(header, "X") != "" {
		t.Fatal("a header was misread")
	}
	if response.Status([]byte("NATS/1.0\r\nA: 1\r\n\r\n")) != 0 || response.Status(nil) != 0 {
		t.Fatal("a header without status has one")
	}
}

func TestAnswersThatDoNotDecideLeaveTheOutcomeUnknown(t *testing.T) {
	for _, c := range []struct {
		e    response.Error
		want bool
	}{
		{response.Error{Code: 400, ErrCode: 10071}, true}, {response.Error{Code: 404, ErrCode: 10037}, true},
		{response.Error{Code: 503, ErrCode: 10077}, true}, {response.Error{Code: 503, ErrCode: 10008}, false},
		{response.Error{Code: 500, ErrCode: 10118}, false},
	} {
		if c.e.Definite() != c.want {
			t.Errorf("error %d decides: %v", c.e.ErrCode, !c.want)
		}
	}
}

// TestCalmPlanIsCarriedOutWhole runs a plan without faults: no outcome is unknown.
func TestCalmPlanIsCarriedOutWhole(t *testing.T) {
	p := plan.Generate(5, plan.Options{})
	p.Faults = nil
	tr := &trace.Trace{}
	w := world.New(p, tr)
	l := New(p, w, tr)
	defer l.EndTasks()
	w.Start(l)
	l.Start()
	if !w.RunUntil(600_000_000_000, l.Done) {
		t.Fatalf("not done:%s", l.Waiting())
	}
	if len(l.History.Records) == 0 {
		t.Fatal("no operations")
	}
	for i := range l.History.Records {
		if r := &l.History.Records[i]; r.Outcome == 0 {
			t.Fatalf("operation %d (%s) has no answer", r.ID, r.Kind)
		}
	}
}
