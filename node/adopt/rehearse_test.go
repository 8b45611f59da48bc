package adopt

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/minio/highwayhash"

	"weir/disk/memfs"
	"weir/model/archive/natsstore"
	"weir/model/jsapi"
	"weir/node/event"
)

// configure writes the configuration of "STREAM" or "STREAM/CONSUMER".
func (f *fixture) configure(name, config string) {
	key := sha256.Sum256([]byte(name))
	sum := must(highwayhash.New64(key[:]))
	sum.Write([]byte(config))

	dir := "$G/streams/" + strings.Replace(name, "/", "/obs/", 1)
	f.files[dir+"/meta.inf"] = &fstest.MapFile{Data: []byte(config)}
	f.files[dir+"/meta.sum"] = &fstest.MapFile{Data: fmt.Appendf(nil, "%x", sum.Sum(nil))}
}

func expectOnce(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Count(text, part) != 1 {
			t.Errorf("want %q once in:\n%s", part, text)
		}
	}
}

func TestAllRefusalsAreNamedAtOnce(t *testing.T) {
	f := newFixture(t)
	rehearse := func() error {
		return errors.Join(Rehearse(must(Find(f.files)), f.options(memfs.New(memfs.Options{})))...)
	}
	must(0, rehearse())

	f.configure("ODD", `{"name":"ODD","storage":"file","subjects":["a..b"]}`)
	f.configure("EVENTS/X", `{"durable_name":"X","ack_policy":"explicit","ack_wait":-1}`)
	f.configure("EVENTS/Y", `{"durable_name":"Y","ack_policy":"explicit","ack_wait":-1}`)
	want := []string{"'$G > ODD'", `consumer "X"`, `consumer "Y"`}
	expectOnce(t, fmt.Sprint(f.adopt(memfs.New(memfs.Options{}))), want...)

	f.files["$G/streams/JOBS/msgs/1.blk"].Data[500]++
	want = append(want, "--adopt_damaged")
	expectOnce(t, fmt.Sprint(rehearse()), want...)
	expectOnce(t, fmt.Sprint(f.adopt(memfs.New(memfs.Options{}))), want...)
}

func TestMissingFilesAreNamed(t *testing.T) {
	f := newFixture(t)
	warnings := func() (text string) {
		o := f.options(memfs.New(memfs.Options{}))
		o.Log = func(line event.LogLine) {
			if line.Level == event.Warn {
				text += line.Text + "\n"
			}
		}
		must(0, Run(must(Find(f.files)), o))
		return text
	}
	if text := warnings(); text != "" {
		t.Errorf("whole files cause warnings:\n%s", text)
	}

	f.configure("BARE", `{"name":"BARE","storage":"file"}`)
	f.configure("EVENTS/X", `{"durable_name":"X"}`)
	for _, name := range []string{"LOST/msgs/1.blk", "EVENTS/obs/Y/o.dat", "JOBS/obs/W/o.dat"} {
		f.files["$G/streams/"+name] = &fstest.MapFile{}
	}
	expectOnce(t, warnings(), "BARE': it has no block", "LOST' has no meta.inf", `"X" has no o.dat`, `"Y" has no meta.inf`, `"W" has an empty o.dat`)
}

func TestPositionThatTheFilesLack(t *testing.T) {
	origin := must(natsstore.Open(newFixture(t).files, natsstore.Location{Account: "$G", Stream: "JOBS"})) // with three messages
	end := origin.State.LastTime
	for name, test := range map[string]struct {
		recorded, removed, held, want uint64
		lastTime                      jsapi.Time
		subjects                      []string
	}{
		"drained":                      {removed: 3, lastTime: end, want: 3},
		"drained, but behind":          {removed: 1, lastTime: end, want: 1},
		"the origin has a newer one":   {removed: 9, lastTime: end - 1, want: 2},
		"an old job is left":           {recorded: 1, removed: 2, held: 1, lastTime: end, want: 3},
		"clients may have sent others": {recorded: 1, removed: 2, held: 1, lastTime: end, subjects: []string{"s"}, want: 1},
	} {
		source := &jsapi.StreamSource{Name: "JOBS"}
		s := &natsstore.Stream{
			Config:       &jsapi.StreamConfig{Subjects: test.subjects, Sources: []*jsapi.StreamSource{source}},
			RemovedSince: map[string]uint64{source.IndexName(): test.removed},
		}
		s.State.Msgs, s.State.LastTime = test.held, test.lastTime
		if test.recorded > 0 {
			s.State.SourceSeqs = map[string]uint64{source.IndexName(): test.recorded}
		}

		if outcome := must(settleLocal(s, source, origin)); outcome == "" || s.State.SourceSeqs[source.IndexName()] != test.want {
			t.Errorf("%s: got %v and %q, want %d", name, s.State.SourceSeqs, outcome, test.want)
		}
	}
}
