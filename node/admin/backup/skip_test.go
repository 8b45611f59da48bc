package backup

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/admin/points"
	"weir/sim/weirtest"
)

// store publishes a message with pairs of header names and values, and returns its sequence, or 0 if it is refused.
func (s *site) store(subject string, fields ...string) uint64 {
	m := nats.NewMsg(subject)
	for pair := range slices.Chunk(fields, 2) {
		m.Header.Set(pair[0], pair[1])
	}
	var ack struct{ Seq uint64 }
	check(json.Unmarshal(must(s.nc.RequestMsg(m, time.Minute)).Data, &ack))
	return ack.Seq
}

// lose deletes streams.
func (s *site) lose(names ...string) {
	for _, name := range names {
		check(s.call("STREAM.DELETE."+name, `{}`))
	}
}

func (s *site) restoreSkipping(r *points.Repository, number, skip uint64) {
	restore := s.restorer(r, number, "")
	restore.Skip = &skip
	check(restore.Run(s.ctx))
}

func TestSkipOutlastsFailuresAndChangesNothingElse(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"],"num_replicas":3`)
		check(s.call("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`))
		s.store("s")
		check(s.backup(r, 0))
		saved := must(streamInfo(s.ctx, s.client, "S")).State
		lost := s.store("s")
		s.lose("S")

		s.restoreSkipping(r, 0, LongestSkip)
		s.expect(t, "S: skips 1000000000000000 sequences, so its next message gets the sequence 1000000000000002")
		s.PowerCut()
		time.Sleep(10 * time.Second)
		if got := must(streamInfo(s.ctx, s.client, "S")).State; fmt.Sprint(got) != fmt.Sprint(saved) {
			t.Errorf("the state is %+v, want %+v", got, saved)
		}
		if seq := s.store("s", "Nats-Expected-Last-Sequence", "1"); seq != LongestSkip+2 {
			t.Errorf("the first message has the sequence %d", seq)
		}
		if seq := s.store("s", "Nats-Expected-Last-Subject-Sequence", fmt.Sprint(lost)); seq != 0 {
			t.Errorf("a write that expects a lost sequence is stored as %d", seq)
		}

		// Nothing may walk through the gap, or this test would not end.
		s.PowerCut()
		time.Sleep(10 * time.Second)
		check(s.backup(r, 0))
		s.lose("S")
		s.restoreSkipping(r, 0, 0)
		if seq := s.store("s"); seq != LongestSkip+3 {
			t.Errorf("without a skip, the next message has the sequence %d", seq)
		}
		c := must(must(jetstream.New(s.nc)).Consumer(s.ctx, "S", "C"))
		var pending []uint64
		for m := range must(c.FetchNoWait(9)).Messages() {
			pending = append(pending, must(m.Metadata()).NumPending)
		}
		if !slices.Equal(pending, []uint64{2, 1, 0}) {
			t.Errorf("the deliveries count %v pending messages", pending)
		}
		check(s.call("STREAM.PURGE.S", `{"keep":1}`))
	}, weirtest.Servers(3))
}

func TestEachRestoreGoesOnAboveAllEarlierSequences(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		s.create("OTHER", `"subjects":["other"]`)
		s.store("s")
		check(s.backup(r, 0))
		var highest uint64
		goesOn := func(when string, point, least, most uint64) {
			t.Helper()
			check(s.restore(r, point, "", "S"))
			seq := s.store("s")
			if seq < highest+least || seq > highest+most {
				t.Errorf("%s: the sequence is %d after %d", when, seq, highest)
			}
			highest = seq
		}

		time.Sleep(time.Minute)
		s.lose("S")
		goesOn("a minute after the point", 1, 1_060_000, 1_070_000)
		time.Sleep(time.Second)
		s.lose("S")
		goesOn("the same point again", 1, 1000, 10_000)

		check(s.backup(r, 0))
		time.Sleep(time.Minute)
		s.lose("S")
		goesOn("a point with a gap", 2, 1_060_000, 1_070_000)

		s.lose("S")
		s.restoreSkipping(r, 0, 5e9)
		check(s.backup(r, 0))
		highest = s.store("s")
		s.lose("S")
		goesOn("a point with an unused skip", 3, 1e6-1, 1.1e6)

		check(s.backup(r, 0))
		s.lose("S")
		check(s.backup(r, 0))
		check(s.backup(r, 0))
		goesOn("an old point, when a later one knows more", 1, 1e6, 1.1e6)
	})
}

func TestCopiesSkipNothing(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		s.create("M", `"mirror":{"name":"S"}`)
		s.store("s")
		time.Sleep(time.Second)
		check(s.backup(r, 0))
		s.lose("S", "M")
		s.restoreSkipping(r, 0, 100)
		check(s.backup(r, 0))
		check(s.restore(r, 0, "COPY", "S"))
		if got := strings.Count(s.log.String(), " skips "); got != 1 {
			t.Errorf("%d streams skip", got)
		}
		if copied, original := s.store("COPY"), s.store("s"); copied != 2 || original != 102 {
			t.Errorf("the copy goes on at %d, and the original at %d", copied, original)
		}
		time.Sleep(5 * time.Second)
		if state := must(streamInfo(s.ctx, s.client, "M")).State; state.Msgs != 2 || state.LastSeq != 102 {
			t.Errorf("the mirror has %+v", state)
		}
	})
}

func TestAverageRate(t *testing.T) {
	created := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		config string
		state  archive.State
		want   float64
	}{
		"an empty queue": {`{}`, archive.State{LastSeq: 5000}, 50},
		"first_seq":      {`{"first_seq":4001}`, archive.State{LastSeq: 5000}, 10},
		"after a skip":   {`{}`, archive.State{LastSeq: 5000, SequenceFloor: 4001}, 10},
		"unused skip":    {`{}`, archive.State{LastSeq: 5000, SequenceFloor: 9000}, 0},
		"imported":       {`{}`, archive.State{LastSeq: 5000, Lineage: "bbbbbbbb:5000,aaaaaaaa:4000"}, 10},
		"busy of late":   {`{}`, archive.State{LastSeq: 5000, Msgs: 1000, FirstTime: jsapi.Time(created.Add(98 * time.Second).UnixNano())}, 500},
	} {
		saved := &points.Stream{Name: "S", Config: []byte(c.config), Created: created.UnixNano()}
		if got := averageRate(saved, &c.state, created.Add(100*time.Second)); got != c.want {
			t.Errorf("%s: the rate is %v, want %v", name, got, c.want)
		}
	}
}
