package backup

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/admin/points"
	"weir/sim/plants"
	"weir/sim/weirtest"
	"weir/spec/gate"
	"weir/spec/testseed"
)

var seeds = flag.Int("seeds", 7, "seeds of the property")

var historyStreams = []struct{ name, members string }{
	{"LOG", `"max_msgs":60`}, {"KEYS", `"max_msgs_per_subject":1`}, {"JOBS", `"retention":"workqueue"`},
}

// history is one run of the property: streams change, and are backed up while the command, the servers and the store fail.
type history struct {
	*site
	random  *rand.Rand
	servers int
	// lazy servers lose acknowledged messages and removals in a power cut, and use the sequences again.
	lazy bool
	keep time.Duration

	store *memoryStore
	// writer is the state of the command, or nil after it was killed. reader sees the same objects, without faults.
	writer, reader *points.Repository
	// late are requests that have timed out, and will still be carried out.
	late []func() error
	// want has for each point the full backups of its moment.
	want map[uint64]map[string]fullBackup
	// revived has the same for manifests that were under way for longer than the retention, and found their numbers free again. A run
	// without faults has to remove them.
	revived map[uint64]map[string]fullBackup

	// sideBySide saves the streams as the command does. The seed then does not fix which request fails.
	sideBySide bool
	// requests has a line for each request to the store.
	requests []string
}

func TestEveryListedPointRestoresItsMoment(t *testing.T) {
	gate.Only(t, "restores many backups")

	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if err := new(history).play(t, seed); err != nil {
				t.Fatal(err)
			}
			if seed%5 != 1 {
				return
			}
			if err := (&history{sideBySide: true}).play(t, seed); err != nil {
				t.Fatal("side by side: ", err)
			}
		})
	}
}

func TestSeedsReplay(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	for seed := range uint64(*seeds+6) / 7 {
		var first, second history
		check(errors.Join(first.play(t, seed), second.play(t, seed)))
		if diff := cmp.Diff(first.requests, second.requests); diff != "" {
			t.Fatalf("seed %d: %.2000s", seed, diff)
		}
	}
}

func TestPlantsAreCaught(t *testing.T) {
	for _, name := range []string{"manifest-before-segment", "base-by-identity", "needed-segment-collected"} {
		t.Run(name, func(t *testing.T) {
			plants.Put(t, name)
			for seed := range uint64(60) {
				if err := new(history).play(t, seed); err != nil {
					t.Logf("caught by seed %d: %.200s", seed, err)
					return
				}
			}
			t.Fatal("no seed catches it")
		})
	}
}

func (h *history) play(t *testing.T, seed uint64) (err error) {
	synctest.Test(t, func(t *testing.T) {
		h.random, h.servers, h.lazy, h.store = rand.New(rand.NewPCG(testseed.Get(), seed)), 1, seed%2 == 0, newStore()
		h.want, h.revived = map[uint64]map[string]fullBackup{}, map[uint64]map[string]fullBackup{}
		h.keep = time.Duration(5+h.random.IntN(60)) * time.Second
		if seed%6 == 3 {
			h.servers = 3
		}
		options := []weirtest.Option{weirtest.Seed(seed), weirtest.Servers(h.servers)}
		if h.lazy {
			options = append(options, weirtest.LazySync(2*time.Minute))
		}
		h.site = newSite(t, weirtest.Start(t, options...))
		h.reader = must(points.Create(h.ctx, &memoryStore{objects: h.store.objects}, nil))

		for round := 0; round < 20 && err == nil; round++ {
			h.change()
			err = errors.Join(h.run(round%4 != 3), h.checkPoints())
		}
		if err == nil {
			err = h.checkRestores()
		}
	})
	return err
}

func (h *history) oneIn(n int) bool { return h.random.IntN(n) == 0 }

// change acts as the users of the streams. Their requests may be refused, since the full backups tell what came of them.
func (h *history) change() {
	if h.oneIn(4) {
		h.PowerCut()
	}
	time.Sleep(3 * time.Second)

	for _, stream := range historyStreams {
		name := stream.name
		if h.oneIn(12) {
			_ = h.call("STREAM.DELETE."+name, `{}`)
			if numbers := must(h.reader.Numbers(h.ctx)); len(numbers) > 0 && h.oneIn(2) {
				_ = h.restore(h.reader, numbers[0], "", name)
			}
		}
		if h.oneIn(4) {
			continue
		}

		h.create(name, fmt.Sprintf(`"subjects":["%s.*"],"num_replicas":%d,%s`, name, h.servers, stream.members))
		check(h.call("CONSUMER.CREATE."+name+".C", `{"stream_name":%q,"config":{"durable_name":"C","ack_policy":"explicit","ack_wait":%d}}`, name, 100*time.Hour))
		for range h.random.IntN(20) {
			h.use(name)
		}
	}
}

func (h *history) use(name string) {
	subject := fmt.Sprintf("%s.%d", name, h.random.IntN(12))
	switch n := h.random.IntN(100); {
	case n < 70:
		h.publish(subject, strings.Repeat(fmt.Sprintf("%08x", h.random.Uint32()), 1+30*h.random.IntN(2)))
	case n < 88:
		m := must(h.nc.Request("$JS.API.CONSUMER.MSG.NEXT."+name+".C", []byte(`{"batch":1,"no_wait":true}`), time.Minute))
		if m.Reply != "" && !h.oneIn(3) {
			h.publish(m.Reply, "+ACK")
		}
	case n < 95:
		last := must(streamInfo(h.ctx, h.client, name)).State.LastSeq
		_ = h.call("STREAM.MSG.DELETE."+name, `{"seq":%d,"no_erase":%t}`, last-min(last, h.random.Uint64N(20)), !h.oneIn(4))
	case n < 99:
		check(h.call("STREAM.PURGE."+name, `{"filter":%q}`, subject))
	default:
		check(h.call("STREAM.PURGE."+name, `{}`))
	}
}

var errInjected = errors.New("injected fault")

// run makes a point. Without faults it has to succeed.
func (h *history) run(faulty bool) error {
	moment := map[string]fullBackup{}
	for _, stream := range historyStreams {
		moment[stream.name] = h.backUpInFull(stream.name)
	}

	h.store.intercept = nil
	if h.writer == nil {
		h.writer = must(points.Open(h.ctx, h.store, nil))
		h.writer.SegmentBytes = 256 << h.random.IntN(10)
	}
	turn := make(chan struct{}, 1)
	h.store.intercept = func(verb, name string, do func() error) error {
		defer acquire(turn)()
		var number uint64
		_, err := fmt.Sscanf(name, "points/%d", &number)
		commits := err == nil && verb == "put"
		sent := time.Now()
		h.requests = append(h.requests, fmt.Sprintf("%d %s %s", sent.UnixNano(), verb, path.Ext(name)))
		recorded := func() error {
			err := do()
			switch {
			case !commits || err != nil:
			case h.want[number] != nil && time.Since(sent) > h.keep:
				h.revived[number] = moment
			default:
				h.want[number] = moment
			}
			return err
		}
		if faulty {
			return h.disturb(recorded, commits)
		}
		return recorded()
	}

	options := h.options(h.keep)
	options.SameOrigin = true // a power cut can coincide with the deletion of all streams
	options.Serial = !h.sideBySide
	err := runAndCollect(h.ctx, h.writer, options)
	if faulty {
		return nil
	}

	for _, number := range must(h.reader.Numbers(h.ctx)) {
		if h.revived[number] != nil {
			return fmt.Errorf("the expired point %d is still listed", number)
		}
	}
	return err
}

// disturb carries out a request to the store, or not, or later.
func (h *history) disturb(do func() error, commits bool) error {
	if len(h.late) > 0 && h.oneIn(15) {
		_ = h.late[0]() // nobody waits for the answer
		h.late = h.late[1:]
	}

	odds := 120
	if commits {
		odds = 15
	}
	switch n := h.random.IntN(odds); {
	case h.writer == nil, n == 0:
		h.writer = nil
	case n == 1:
	case n == 2:
		_ = do() // the answer is lost
	case n == 3:
		h.late = append(h.late, do)
	case n == 4:
		time.Sleep(7 * time.Second)
		return do()
	case n < 7 && !h.lazy: // a lazy server would change the moment
		fault := weirtest.Fault{Kind: weirtest.PowerOff, Servers: []int{h.random.IntN(h.servers)}, For: time.Second}
		if moment := h.random.IntN(3000); n == 5 {
			fault.At = time.Duration(moment) * time.Microsecond
		} else {
			fault.Aim = weirtest.Aim{Message: weirtest.Request | weirtest.Answer | weirtest.Delivery, Skip: moment % 8}
		}
		h.Play(weirtest.Schedule{fault})
		return do()
	default:
		return do()
	}
	return errInjected
}

// checkPoints compares all listed points with their moments.
func (h *history) checkPoints() error {
	h.Heal()
	for _, number := range must(h.reader.Numbers(h.ctx)) {
		p := must(h.reader.Point(h.ctx, number))
		moment, revived := h.revived[number]
		if !revived {
			moment = h.want[number]
		}
		for name := range moment {
			if slices.ContainsFunc(p.Problems, func(line string) bool { return strings.HasPrefix(line, name+":") }) {
				moment[name] = h.want[number-1][name]
			}

			got, err := h.stored(p.Stream(name))
			if revived && errors.Is(err, points.ErrDamaged) { // its objects have expired; what it does give has to be right
				continue
			}
			if err != nil {
				return fmt.Errorf("point %d: %w", number, err)
			}
			if want := moment[name].text; got != want {
				return fmt.Errorf("point %d differs from the full backup of %s:\n%s", number, name, cmp.Diff(want, got))
			}
		}
	}
	return nil
}

func (h *history) stored(s *points.Stream) (string, error) {
	if s == nil {
		return "", nil
	}
	head, err := h.reader.Head(h.ctx, s)
	if err != nil {
		return "", err
	}

	var d description
	err = h.reader.Messages(h.ctx, s, func(m *archive.Message) error {
		d.message(m)
		return nil
	})
	d.head(s.Config, &head.State, head.Consumers)
	return d.String(), err
}

// fullBackup is an ordinary backup, with its description. It is zero for a stream that does not exist.
type fullBackup struct {
	text    string
	config  map[string]json.RawMessage
	entries []byte
}

func (h *history) backUpInFull(name string) (full fullBackup) {
	var messages []byte
	from := h.read(name, func(m *archive.Message) { messages = archive.AppendMessage(messages, m) })
	if from == nil {
		return full
	}

	full.text = h.content(name)
	check(json.Unmarshal(from.Config, &full.config))
	full.entries = from.State.Append(nil)
	for i := range from.Consumers {
		full.entries = archive.AppendConsumer(full.entries, &from.Consumers[i], from.State.Time)
	}
	full.entries = archive.AppendEnd(append(full.entries, messages...))
	return full
}

// checkRestores restores each listed point, twice, and compares the result with that of restoring the full backups.
func (h *history) checkRestores() error {
	for _, number := range must(h.reader.Numbers(h.ctx)) {
		for _, stream := range must(h.reader.Point(h.ctx, number)).Streams {
			name, full := stream.Name, h.want[number][stream.Name]
			_ = h.call("STREAM.DELETE."+name, `{}`)
			to := must(h.client.Restore(h.ctx, name, full.config, &jsapi.StreamState{}, 0, &h.log))
			check(errors.Join(to.Send(h.ctx, archive.AppendFrames(nil, full.entries)), to.Confirm(h.ctx)))
			want := h.content(name)

			check(h.call("STREAM.DELETE."+name, `{}`))
			if err := errors.Join(h.restore(h.reader, number, "", name), h.restore(h.reader, number, "", name)); err != nil {
				return err
			}
			if got := h.content(name); got != want {
				return fmt.Errorf("point %d restores another %s:\n%s", number, name, cmp.Diff(want, got))
			}
		}
	}
	return nil
}
