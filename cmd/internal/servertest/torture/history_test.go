//go:build unix

package torture

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
	"weir/sim/world"
)

func TestHistoryFileKeepsItsForm(t *testing.T) {
	r := &run{log: record.NewLog(), finals: map[string]*record.Final{}}
	r.log.Base = time.Unix(0, world.Epoch+1000)
	r.finals[mainStream] = final(mainStream, "a", write(r, mainStream, "a", 1))
	delivery := deliver(r, consumers[1].Name, 2)
	delivery.Pending, delivery.Time = 7, 99
	ack := succeed(r, history.Record{Kind: history.Ack, Stream: mainStream, At: 1})
	ack.Consumer, ack.Delivery, ack.Term, ack.Return = delivery.Consumer, delivery.ID, true, history.Never

	path := filepath.Join(t.TempDir(), "history.jsonl")
	if err := new(Report).writeHistory(r, path); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		`{"start":1000}`,
		`"Call":1002,"Return":1003`,
		`{"delivery":{"At":1005,"Asked":1004,"Consumer":1,"Client":0,"StreamSeq":1,"ConsumerSeq":2,"Count":2,"Pending":7,"Time":99,` +
			`"Value":1,"Subject":"a","Boot":0}}`,
		`{"ack":{"Kind":2,"Consumer":1,"Delivery":0,"Call":1006,"Return":9223372036854775807,"WaitNanos":0}}`,
		`"At":0,"First":1,"Count":1,"Unread":null,"Down":""}}`,
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%s is missing from\n%s", want, text)
		}
	}
}
