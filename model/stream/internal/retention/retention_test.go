package retention

import (
	"cmp"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/internal/consumerset"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
)

const second = int64(time.Second)

// fixture connects the types of this package to an index and its consumers.
type fixture struct {
	*Remover
	config   *jsapi.StreamConfig
	expiry   *Expiry
	interest *Interest
}

// newFixture stores one message for each letter of subjects, a second apart.
func newFixture(config jsapi.StreamConfig, subjects string) *fixture {
	dirty, entry := section.NewDirty(), &consumer.Batch{Time: 1, Index: 1, Out: &effect.List{}}
	x := index.New(&config, dirty)
	f := &fixture{Remover: NewRemover(x, consumerset.New("S", x, entry, dirty), entry), config: &config}
	f.expiry, f.interest = NewExpiry(f.Remover, f), NewInterest(f.Remover)
	f.consumers.Configure(&config)
	f.expiry.Configure(&config)
	f.interest.Configure(&config)
	for i := range subjects {
		f.store(subjects[i:i+1], index.Attrs{})
	}
	return f
}

func (f *fixture) store(subject string, a index.Attrs) {
	seq := f.index.Last() + 1
	a.Time = int64(seq) * second
	id, _ := f.index.Add(seq, []byte(subject), a)
	f.consumers.Stored(seq, subject)
	f.EnforceLimits(id, f.config)
}

func (f *fixture) StoreMarker(subject, _ []byte) {
	f.store(string(subject), index.Attrs{Size: index.SizeOf(1, 0).AsTombstone()})
	f.RollupSubject(subject, f.index.Last())
}

// expect compares the stream with one character per sequence: the subject, or "." for a message that was removed. Storage must have
// been told of exactly these removals.
func (f *fixture) expect(t *testing.T, want string) {
	t.Helper()
	var forgotten seqset.Set
	for _, e := range f.entry.Out.Effects {
		if e.Kind == effect.Forget {
			forgotten.AddRange(e.Seq, e.LastSeq)
		}
	}
	got := ""
	for seq := uint64(1); seq <= f.index.Last(); seq++ {
		m, exists := f.index.Get(seq)
		if got += cmp.Or(m.Subject, "."); exists == forgotten.Contains(seq) {
			t.Errorf("index and storage disagree about message %d", seq)
		}
	}
	if got != want {
		t.Errorf("the stream is %s, want %s", got, want)
	}
}

func TestPurge(t *testing.T) {
	for want, args := range map[string]command.PurgeArgs{ // order-free: independent cases
		"......": {}, "..abab": {Below: 3}, "...bab": {Keep: 3}, "ababab": {Keep: 6},
		".b.b.b": {Filter: "a"}, ".babab": {Filter: "a", Below: 3}, ".b.bab": {Filter: "a", Keep: 1},
	} {
		f := newFixture(jsapi.StreamConfig{}, "ababab")
		f.Purge(args, f.config)
		f.expect(t, want)
	}
}

func TestLimitsApplyAlikeOnPublishAndOnUpdate(t *testing.T) {
	for want, config := range map[string]jsapi.StreamConfig{ // order-free: independent cases
		"....aab": {MaxMsgs: 3}, ".....ab": {MaxBytes: 62}, "b...aab": {MaxMsgsPerSubject: 2},
		"baaaaab": {MaxMsgs: 3, Discard: jsapi.DiscardNew},
	} {
		newFixture(config, "baaaaab").expect(t, want)
		f := newFixture(jsapi.StreamConfig{}, "baaaaab")
		f.EnforceNewLimits(f.config, &config)
		f.expect(t, want)
	}
}

func TestMessagesExpireExactlyAtTheirDeadlines(t *testing.T) {
	f := newFixture(jsapi.StreamConfig{MaxAge: 10 * time.Second, AllowMsgTTL: true, SubjectDeleteMarkerTTL: time.Hour}, "")
	f.store("a", index.Attrs{TTL: index.NeverExpires})
	f.store("b", index.Attrs{})
	f.store("b", index.Attrs{TTL: 2})
	before := "abb"
	for _, step := range []struct {
		at   int64
		want string
	}{
		{5, "ab."},   // no marker: the subject has an older message
		{11, "ab."},  // the first message ignores max_age
		{12, "a..b"}, // a marker replaces the subject's last message
		{14, "a..."}, // the marker expires without leaving another
	} {
		if got := f.expiry.Deadline(0); got != step.at*second {
			t.Fatalf("deadline %v, want %ds", time.Duration(got), step.at)
		}
		f.expiry.Tick(step.at*second-1, 0)
		f.expect(t, before)
		f.expiry.Tick(step.at*second, 0)
		f.expect(t, step.want)
		before = step.want
	}
	if got := f.expiry.Deadline(0); got != 0 {
		t.Errorf("deadline %d with nothing left to expire", got)
	}
}

func TestInterestKeepsAMessageUntilItsLastConsumerIsDone(t *testing.T) {
	f := newFixture(jsapi.StreamConfig{Retention: jsapi.InterestRetention}, "abab")
	for _, filter := range []string{"*", "a"} {
		config := jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, FilterSubject: filter}
		f.consumers.Apply(new(command.PutConsumerArgs{Name: filter, Config: config.AppendJSON(nil)}.Command()))
	}
	for i, want := range []string{"abab", ".bab"} {
		id := uint64(i + 1)
		f.consumers.Apply(&command.Command{Kind: command.Deliver, Consumer: id, Count: 1})
		f.consumers.Apply(&command.Command{Kind: command.Ack, Consumer: id, StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1})
		f.expect(t, want)
	}
	f.consumers.Apply(new(command.DeleteConsumerArgs{Name: "*"}.Command()))
	f.expect(t, "..a.")
	if !f.interest.Wanted([]byte("a"), 5) || f.interest.Wanted([]byte("b"), 5) {
		t.Error("only messages on a are still wanted")
	}
}

// Storage overwrites erased messages one by one, so adjacent messages that expire in the same entry must not be erased with them.
func TestOnlyTheDeletedMessageIsErased(t *testing.T) {
	f := newFixture(jsapi.StreamConfig{MaxAge: 10 * time.Second}, "aaabccc")
	f.expiry.Tick(13*second, 0)
	f.Delete(command.DeleteMsgArgs{Seq: 4}, f.config)
	f.Purge(command.PurgeArgs{Filter: "c"}, f.config)
	f.expect(t, ".......")
	var erased seqset.Set
	for _, e := range f.entry.Out.Effects {
		if e.Erase {
			erased.AddRange(e.Seq, e.LastSeq)
		}
	}
	if erased.Len() != 1 || !erased.Contains(4) {
		t.Errorf("%d messages are erased, want only message 4", erased.Len())
	}
}
