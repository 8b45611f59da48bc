package msgtrace

import (
	"encoding/json"
	"strings"
	"testing"
)

func block(fields ...string) []byte {
	return []byte("NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n")
}

func TestParse(t *testing.T) {
	const dest, only, parent = "Nats-Trace-Dest: ", "Nats-Trace-Only: On", "traceparent: 00-1-2-01"
	for _, c := range []struct {
		hdr  []byte
		want Request
	}{
		{block("A: b", only), Request{}},
		{block(dest + "a "), Request{Dest: "a"}},
		{block(dest+"a", only, parent), Request{Dest: "a", Only: true}},
		{block(parent, only), Request{Dest: "account", External: true}},
		{block("traceparent: 00-1-2-02"), Request{}},
		{Disable(block(dest+"a", dest+"b", only, parent)), Request{}},
		{block(dest+"a.*", only), Request{Only: true, Suppress: true}},
		{block(dest + "a 1"), Request{Suppress: true}},
		{block(dest, dest+"secret"), Request{Suppress: true}},
		{block(dest+disabled, dest+"secret"), Request{Suppress: true}},
		{block(dest+"a", "Nats-Trace-Origin-Account: SYS"), Request{Suppress: true}},
	} {
		if got := Parse(c.hdr, "account"); got != c.want {
			t.Errorf("%q: got %+v, want %+v", c.hdr, got, c.want)
		}
	}
}

func TestOtherMessagesAllocateNothing(t *testing.T) {
	hdr := block("Nats-Msg-Id: 1", "traceparent: 00-1-2-01")
	var a Account
	if n := testing.AllocsPerRun(10, func() { a.Sample(hdr) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestReportIsBounded(t *testing.T) {
	trace := Start(Request{}, Ingress{Conn: Conn{Kind: Route}, Header: block("Nats-Trace-Hop: 2", "Big: "+strings.Repeat("<", 4096))})
	for range 2 * EventsMax {
		trace.Egress(Egress{})
	}
	if hop, _ := trace.NextHop(nil); hop != "2.1" || len(trace.report.Events) != EventsMax {
		t.Errorf("hop %q, %d events", hop, len(trace.report.Events))
	}
	if report := trace.Report([]byte("{}"), 1000); len(report) > 1000 || !strings.Contains(string(report), `"Nats-Trace-Hop":["2"]`) {
		t.Errorf("report %s", report)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(block("Nats-Trace-Dest: a", "Nats-Trace-Hop: 1", "traceparent: 00-1-2-01"))
	f.Fuzz(func(t *testing.T, hdr []byte) {
		r := Parse(hdr, "account")
		if r.IsZero() {
			return
		}
		if again := Parse(Disable(hdr), ""); again.Dest != "" {
			t.Errorf("still traced after Disable: %+v", again)
		}
		trace := Start(r, Ingress{Conn: Conn{Kind: Leaf}, Header: hdr})
		trace.NextHop(hdr)
		if report := trace.Report([]byte("{}"), 1<<30); !json.Valid(report) {
			t.Errorf("report %q", report)
		}
	})
}

func TestLongNamesDoNotInflateAReport(t *testing.T) {
	long := strings.Repeat("x", 4000)
	for i, e := range []Egress{{Conn: Conn{Name: long}}, {Pattern: long}, {Queue: long}} {
		trace := Start(Request{Dest: "a"}, Ingress{})
		for range EventsMax {
			trace.Egress(e)
		}
		if n := len(trace.Report([]byte("{}"), 64<<20)); n < len(long) || n > 256<<10 {
			t.Errorf("case %d: the report has %d bytes", i, n)
		}
	}
}

func TestDestinationsAroundTheirBound(t *testing.T) {
	for n := destBytesMax - 1; n <= destBytesMax+1; n++ {
		r := Parse([]byte("NATS/1.0\r\nNats-Trace-Dest: "+strings.Repeat("d", n)+"\r\n\r\n"), "")
		if fits := n <= destBytesMax; r.Suppress == fits || (len(r.Dest) == n) != fits {
			t.Errorf("a destination of %d bytes gives one of %d; suppressed: %t", n, len(r.Dest), r.Suppress)
		}
	}
}

func TestReportedHeadersAroundTheirBounds(t *testing.T) {
	start := func(fields string) *Trace {
		return Start(Request{Dest: "d"}, Ingress{Conn: Conn{Kind: Route}, Header: []byte("NATS/1.0\r\n" + fields + "\r\n")})
	}
	for n := headerFieldsMax - 1; n <= headerFieldsMax+1; n++ {
		if got := len(start(strings.Repeat("A: b\r\n", n)).report.Request.Header["A"]); got != min(n, headerFieldsMax) {
			t.Errorf("%d of %d fields are reported", got, n)
		}
	}
	for n := hopBytesMax - 1; n <= hopBytesMax+1; n++ {
		if kept := start("Nats-Trace-Hop: "+strings.Repeat("1", n)+"\r\n").hopPrefix != ""; kept != (n <= hopBytesMax) {
			t.Errorf("a hop of %d bytes is kept: %t", n, kept)
		}
	}
}
