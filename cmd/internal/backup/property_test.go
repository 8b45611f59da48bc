package backup

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"weir/cmd/internal/points"
	"weir/model/archive"
	"weir/model/jsapi"
	"weir/sim/plants"
	"weir/sim/weirtest"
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
	// outdated are the manifests that arrived after their numbers had expired.
	outdated map[uint64]bool
}

func (h *history) exists(number uint64) bool {
	_, err := h.reader.Manifest(h.ctx, number)
	return err == nil
}

func (h *history) numbers() []uint64 {
	return slices.DeleteFunc(must(h.reader.Numbers(h.ctx)), func(number uint64) bool { return h.outdated[number] })
}

func TestEveryListedPointRestoresItsMoment(t *testing.T) {
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if err := playHistory(t, seed); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestPlantsAreCaught(t *testing.T) {
	for _, name := range []string{"manifest-before-segment", "base-by-identity", "needed-segment-collected"} {
		t.Run(name, func(t *testing.T) {
			plants.Put(t, name)
			for seed := range uint64(60) {
				if err := playHistory(t, seed); err != nil {
					t.Logf("caught by seed %d: %.200s", seed, err)
					return
				}
			}
			t.Fatal("no seed catches it")
		})
	}
}

func playHistory(t *testing.T, seed uint64) (err error) {
	synctest.Test(t, func(t *testing.T) {
		h := &history{random: rand.New(rand.NewPCG(testseed.Get(), seed)), servers: 1, lazy: seed%2 == 0, store: newStore()}
		h.want = map[uint64]map[string]fullBackup{}
		h.outdated = map[uint64]bool{}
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
		recorded := func() error {
			// A manifest that takes longer than the whole retention finds its number free again, and its objects gone.
			if commits && h.want[number] != nil {
				h.outdated[number] = h.outdated[number] || !h.exists(number)
			}
			err := do()
			if commits && err == nil {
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
	if err := Run(h.ctx, h.writer, options); !faulty {
		return err
	}
	return nil
}

// disturb carries out a request to the store, or not, or later.
func (h *history) disturb(do func() error, commits bool) error {
	if len(h.late) > 0 && h.oneIn(15) {
		_ = h.late[0]() // nobody waits for the answer
		h.late = h.late[1:]
	}

	odds := 200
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
		h.Play(weirtest.Schedule{{
			Kind: weirtest.PowerOff, Servers: []int{h.random.IntN(h.servers)}, At: time.Duration(h.random.IntN(3000)) * time.Microsecond, For: time.Second,
		}})
		return do()
	default:
		return do()
	}
	return errInjected
}

// checkPoints compares all listed points with their moments.
func (h *history) checkPoints() error {
	h.Heal()
	for _, number := range h.numbers() {
		p := must(h.reader.Point(h.ctx, number))
		for name := range h.want[number] {
			if slices.ContainsFunc(p.Problems, func(line string) bool { return strings.HasPrefix(line, name+":") }) {
				h.want[number][name] = h.want[number-1][name]
			}

			got, err := h.stored(p.Stream(name))
			if err != nil {
				return fmt.Errorf("point %d: %w", number, err)
			}
			if want := h.want[number][name].text; got != want {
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
	for _, number := range h.numbers() {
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
