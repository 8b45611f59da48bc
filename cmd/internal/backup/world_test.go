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
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/blob"
	"weir/cmd/internal/connect"
	"weir/cmd/internal/migrate"
	"weir/cmd/internal/points"
	"weir/model/archive"
	"weir/model/jsapi"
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
	objects map[string][]byte
	// intercept, if set, takes the place of a request, and may carry it out at any time.
	intercept func(verb, name string, do func() error) error
}

func newStore() *memoryStore { return &memoryStore{objects: map[string][]byte{}} }

func (s *memoryStore) String() string { return "memory" }

func (s *memoryStore) request(verb, name string, do func() error) error {
	if s.intercept == nil {
		return do()
	}
	return s.intercept(verb, name, do)
}

func (s *memoryStore) Put(_ context.Context, name string, data []byte) error {
	data = bytes.Clone(data)
	return s.request("put", name, func() error {
		if present, ok := s.objects[name]; ok && !bytes.Equal(present, data) {
			return blob.ErrExists
		}
		s.objects[name] = data
		return nil
	})
}

func (s *memoryStore) Get(_ context.Context, name string) ([]byte, error) {
	data, ok := s.objects[name]
	err := s.request("get", name, func() error { return nil })
	if err == nil && !ok {
		err = blob.ErrNotFound
	}
	return data, err
}

func (s *memoryStore) List(_ context.Context, dir, after string, visit func(string) bool) error {
	if err := s.request("list", dir, func() error { return nil }); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.objects)) {
		if strings.HasPrefix(name, dir+"/") && name > after && !visit(name) {
			break
		}
	}
	return nil
}

func (s *memoryStore) Delete(_ context.Context, name string) error {
	return s.request("delete", name, func() error {
		delete(s.objects, name)
		return nil
	})
}

// site is a cluster with a client.
type site struct {
	*weirtest.Cluster
	ctx    context.Context
	nc     *nats.Conn
	client migrate.Client
	log    bytes.Buffer
}

func newSite(t *testing.T, c *weirtest.Cluster) *site {
	s := &site{Cluster: c, ctx: t.Context(), nc: c.Connect()}
	s.client = migrate.NewClient(&connect.Conn{Conn: s.nc})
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
	return Run(s.ctx, r, &Options{Server: s.client, Keep: keep, Out: &Output{Writer: &s.log}})
}

func (s *site) restore(r *points.Repository, number uint64, as string, streams ...string) error {
	selection := Selection{Repository: r, Number: number, Streams: streams, Out: &Output{Writer: &s.log}}
	return (&Restore{Selection: selection, Server: s.client, As: as}).Run(s.ctx)
}

// read takes an ordinary, full backup. It returns nil if there is no such stream.
func (s *site) read(name string, visit func(*archive.Message)) *migrate.Snapshot {
	from, err := s.client.Snapshot(s.ctx, name, nil)
	if migrate.Refused(err, jsapi.CodeStreamNotFound) {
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
