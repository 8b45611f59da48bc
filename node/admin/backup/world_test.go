package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/admin/blob"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/points"
	"weir/sim/weirtest"
)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// memoryStore is a blob.Store whose requests a test can watch, delay and fail.
type memoryStore struct {
	mutex   sync.Mutex // for objects; not held while a request is intercepted
	objects map[string][]byte
	// capacity bounds the bytes of all objects, unless it is 0.
	capacity int
	// intercept, if set, takes the place of a request, and may carry it out at any time.
	intercept func(verb, name string, do func() error) error
}

func newStore() *memoryStore { return &memoryStore{objects: map[string][]byte{}} }

func (s *memoryStore) String() string { return "memory" }

func (s *memoryStore) request(verb, name string, do func() error) error {
	locked := func() error {
		s.mutex.Lock()
		defer s.mutex.Unlock()
		return do()
	}
	if s.intercept == nil {
		return locked()
	}
	return s.intercept(verb, name, locked)
}

func (s *memoryStore) bytes() (total int) {
	for _, data := range s.objects {
		total += len(data)
	}
	return total
}

// named returns the names of the objects of a kind, oldest point first.
func (s *memoryStore) named(kind string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.objects)), func(name string) bool { return !strings.HasSuffix(name, kind) })
}

func (s *memoryStore) Size(ctx context.Context, name string) (int64, error) {
	data, err := s.Get(ctx, name)
	return int64(len(data)), err
}

func (s *memoryStore) Put(_ context.Context, name string, data []byte) error {
	data = bytes.Clone(data)
	return s.request("put", name, func() error {
		if present, ok := s.objects[name]; ok && !bytes.Equal(present, data) {
			return blob.ErrExists
		}
		if s.capacity > 0 && s.bytes()+len(data) > s.capacity {
			return blob.ErrFull
		}
		s.objects[name] = data
		return nil
	})
}

func (s *memoryStore) Get(_ context.Context, name string) ([]byte, error) {
	s.mutex.Lock()
	data, ok := s.objects[name]
	s.mutex.Unlock()
	err := s.request("get", name, func() error { return nil })
	if err == nil && !ok {
		err = blob.ErrNotFound
	}
	return data, err
}

func (s *memoryStore) List(_ context.Context, dir, after, before string, visit func(string) bool) error {
	if err := s.request("list", dir, func() error { return nil }); err != nil {
		return err
	}
	s.mutex.Lock()
	names := s.named("")
	s.mutex.Unlock()
	for _, name := range names {
		inRange := name > after && (before == "" || name < before)
		if strings.HasPrefix(name, dir+"/") && inRange && !visit(name) {
			break
		}
	}
	return nil
}

func (s *memoryStore) Delete(_ context.Context, names ...string) error {
	for _, name := range slices.Backward(names) {
		err := s.request("delete", name, func() error {
			delete(s.objects, name)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// site is a cluster with a client.
type site struct {
	*weirtest.Cluster
	ctx    context.Context
	nc     *nats.Conn
	client importer.Client
	log    bytes.Buffer
	// skew is how far the clock of the command is ahead.
	skew time.Duration
}

func newSite(t *testing.T, c *weirtest.Cluster) *site {
	s := &site{Cluster: c, ctx: t.Context(), nc: c.Connect()}
	s.client = importer.NewClient(&connect.Conn{Conn: s.nc})
	t.Cleanup(func() { t.Log(s.log.String()) })
	return s
}

func (s *site) call(subject, format string, args ...any) error {
	return s.client.Call(s.ctx, subject, json.RawMessage(fmt.Sprintf(format, args...)), &struct{}{})
}

func (s *site) create(name, members string) {
	check(s.call("STREAM.CREATE."+name, `{"name":%q,%s}`, name, members))
}

func (s *site) publish(subject, payload string) {
	must(s.nc.Request(subject, []byte(payload), time.Minute))
}

func (s *site) backup(r *points.Repository, keep time.Duration) error {
	return runAndCollect(s.ctx, r, s.options(keep))
}

func (s *site) options(keep time.Duration) *Options {
	return &Options{Server: s.client, Keep: keep, Out: &Output{Writer: &s.log}, now: func() time.Time { return time.Now().Add(s.skew) }}
}

// expect checks the output since the last call.
func (s *site) expect(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(s.log.String(), text) {
			t.Errorf("no %q in\n%s", text, &s.log)
		}
	}
	s.log.Reset()
}

func (s *site) restore(r *points.Repository, number uint64, as string, streams ...string) error {
	return s.restorer(r, number, as, streams...).Run(s.ctx)
}

func (s *site) restorer(r *points.Repository, number uint64, as string, streams ...string) *Restore {
	selection := Selection{Repository: r, Number: number, Streams: streams, Out: &Output{Writer: &s.log}}
	return &Restore{Selection: selection, Server: s.client, As: as}
}

// read takes an ordinary, full backup. It returns nil if there is no such stream.
func (s *site) read(name string, visit func(*archive.Message)) *importer.Snapshot {
	from, err := s.client.Snapshot(s.ctx, name, nil)
	if importer.Refused(err, jsapi.CodeStreamNotFound) {
		return nil
	}
	check(err)
	defer from.Close()

	for m := must(from.Next(s.ctx)); m != nil; m = must(from.Next(s.ctx)) {
		visit(m)
	}
	return from
}

func (s *site) payloads(name string) (all []string) {
	s.read(name, func(m *archive.Message) { all = append(all, string(m.Payload)) })
	return all
}

// content describes what a full backup of a stream holds, or is empty.
func (s *site) content(name string) string {
	var d description
	if from := s.read(name, d.message); from != nil {
		d.head(from.Config, from.State, from.Consumers)
	}
	return d.String()
}

type description struct{ strings.Builder }

func (d *description) message(m *archive.Message) {
	fmt.Fprintf(d, "%d %d %q %q %x\n", m.Seq, m.Time, m.Subject, m.Header, crc32.ChecksumIEEE(m.Payload))
}

func (d *description) head(config []byte, state *archive.State, consumers []archive.Consumer) {
	fmt.Fprintf(d, "%s\n%+v\n", must(json.Marshal(json.RawMessage(config))), state.StreamState)
	for _, c := range consumers {
		fmt.Fprintf(d, "%s %+v\n", c.Config.AppendJSON(nil), c.Progress)
	}
}
