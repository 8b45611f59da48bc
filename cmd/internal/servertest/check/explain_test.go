package check

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
	"weir/linearizability/witness"
)

func TestLostMessageAndStaleRead(t *testing.T) {
	const ms = int64(time.Millisecond)
	write := witness.Op{Server: "n1", Record: history.Record{
		Client: 7, Kind: history.Publish, Outcome: history.OK, Stream: "KV_B", Subject: "$KV.B.<a", Call: 30 * ms, Return: 40 * ms, Seq: 2,
	}}
	read := write
	read.Server, read.Client, read.Kind, read.Call, read.Return, read.Seq = "n2", 8, history.GetLast, 80*ms, 113*ms, 1
	base := time.Date(2026, 1, 1, 12, 3, 7, 0, time.UTC)
	log := record.NewLog()
	log.Base = base
	log.Configure(&jetstream.StreamConfig{Name: "KV_B"})
	log.Add(&record.Op{Op: write})
	log.Add(&record.Op{Op: read})
	groups := judge.Decide(judge.Evidence{Log: log, Finals: map[string]*record.Final{"KV_B": {Final: history.Final{Last: 1}}}}).Explain()
	want := `lost message (1):
  At 12:03:07.040 client 7 (through n1) wrote key <a of bucket B as message 2. The message was acknowledged, and it is gone.
      12:03:07.030000 to 12:03:07.040000  client 7 (through n1): wrote key <a of bucket B as message 2
stale read (1):
  At 12:03:07.113 client 8 (through n2) read key <a of bucket B and saw message 1, 40ms after message 2 had been acknowledged to client 7.
      12:03:07.030000 to 12:03:07.040000  client 7 (through n1): wrote key <a of bucket B as message 2
      12:03:07.080000 to 12:03:07.113000  client 8 (through n2): read key <a of bucket B and saw message 1
`
	if len(groups) != 2 || groups[0].String()+groups[1].String() != want {
		t.Errorf("got\n%v\nwant\n%s", groups, want)
	}
	report := Report{
		Violations: groups, Began: base, Ended: base.Add(200 * time.Millisecond), Command: "weir check --server <a>",
		Servers: []Checked{{Name: "n1", Address: "10.0.0.1:4222", Software: "NATS 2.15.2"}},
		Faults:  []Injected{{Name: "pause", Server: "n1", Began: base.Add(50 * time.Millisecond), Ended: base.Add(70 * time.Millisecond)}},
	}
	var page strings.Builder
	if err := report.WriteHTML(&page); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`margin-left: 66%; width: 34%">read key &lt;a`, "2026-01-01 12:03:07", "--server &lt;a&gt;", "n1 at 10.0.0.1:4222: NATS 2.15.2",
		`left: 25%; width: 10%">pause`, `left: 56.5%; width: 0%">`,
	} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, &page)
		}
	}
}
