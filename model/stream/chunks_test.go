package stream

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/section"
)

// checkpointed is a machine with an incremental checkpoint, as a server keeps it.
type checkpointed struct {
	*Machine
	t     *testing.T
	now   time.Duration
	saved map[uint64][]byte
}

func (c *checkpointed) apply(cmd command.Command) {
	var out effect.List
	c.Apply(c.Applied()+1, command.Append(command.AppendHeader(nil, int64(c.now), 0), &cmd), &out)
	for i := range out.Effects {
		if err := out.Effects[i].Err; err != nil {
			c.t.Fatalf("entry %d: %v", c.Applied(), err)
		}
	}
}

// roundTrip saves the sections that are marked as changed, and checks that the checkpoint then holds the whole state.
func (c *checkpointed) roundTrip() {
	c.t.Helper()
	for _, id := range c.DirtySections(nil) {
		delete(c.saved, id)
		if data, exists := c.AppendSection(nil, id); exists {
			c.saved[id] = data
		}
	}
	c.MarkClean()

	ids := slices.Sorted(maps.Keys(c.saved))
	if want := c.Sections(nil); !slices.Equal(ids, want) {
		c.t.Fatalf("after entry %d, the checkpoint has the sections %#x, want %#x", c.Applied(), ids, want)
	}
	restored := New(Options{Name: c.name, Config: c.config})
	for _, id := range ids {
		if err := restored.RestoreSection(id, c.saved[id]); err != nil {
			c.t.Fatalf("after entry %d: %v", c.Applied(), err)
		}
	}
	if err := restored.Restored(); err != nil || restored.Digest() != c.Digest() {
		c.t.Fatalf("after entry %d, the checkpoint holds another state: %v", c.Applied(), err)
	}
}

// chunks returns how many sections of a kind the checkpoint has.
func (c *checkpointed) chunks(kind uint64) (n int) {
	for id := range c.saved {
		if section.Kind(id) == kind {
			n++
		}
	}
	return n
}

// chunkedCollection is a part of a stream's state that is saved in chunks. Each message adds one element to it.
type chunkedCollection struct {
	name string
	kind uint64
	// boundary is the number of messages that fills a chunk, give or take one.
	boundary  int
	configure func(*jsapi.StreamConfig)
	header    func(i int) []byte
}

// Package mqtt tests the chunks of section.MQTT. The other kinds have one section, or one for each consumer.
var chunkedCollections = []chunkedCollection{
	{name: "rows", kind: section.Rows, boundary: 1024},
	{name: "subjects", kind: section.Subjects, boundary: 1024},
	{name: "live sequences", kind: section.Live, boundary: 100, configure: func(c *jsapi.StreamConfig) { c.FirstSeq = 65536 - 100 }},
	{
		name: "message ids", kind: section.Dedup, boundary: 1024,
		configure: func(c *jsapi.StreamConfig) { c.DuplicateWindow = time.Hour },
		header:    func(i int) []byte { return header.Append(nil, header.MsgID, fmt.Sprint(i)) },
	},
	{
		name: "counters", kind: section.Counters, boundary: 64,
		configure: func(c *jsapi.StreamConfig) { c.AllowMsgCounter = true },
		header:    func(i int) []byte { return header.Append(nil, header.Incr, fmt.Sprint(i)) },
	},
	{
		name: "schedules", kind: section.Schedules, boundary: 1024,
		configure: func(c *jsapi.StreamConfig) { c.AllowMsgSchedules, c.AllowRollup = true, true },
		header: func(int) []byte {
			return header.Append(header.Append(nil, header.Schedule, "@every 24h"), header.ScheduleTarget, "s.target")
		},
	},
}

// acrossBoundaries takes a step for each message of a little more than two chunks. Near a boundary, each step gets a checkpoint of its own,
// so that no other step can mark a chunk that this one has failed to mark.
func (c *checkpointed) acrossBoundaries(boundary int, step func(i int)) {
	const near = 2
	for i := range 2*boundary + near + 1 {
		step(i)
		if (i+near)%boundary <= 2*near {
			c.roundTrip()
		}
	}
}

// filledStream returns a stream in which a collection has grown beyond one chunk. Message i was stored at millisecond i+1.
func filledStream(t *testing.T, collection chunkedCollection) *checkpointed {
	config := unlimited()
	config.Name, config.Subjects = "S", []string{"s.>"}
	if collection.configure != nil {
		collection.configure(&config)
	}
	c := &checkpointed{Machine: New(Options{Name: "S", Config: &config, Version: rules.Latest}), t: t, saved: map[uint64][]byte{}}

	c.acrossBoundaries(collection.boundary, func(i int) {
		publish := command.Command{Kind: command.Publish, Subject: fmt.Appendf(nil, "s.%d.%d", i%2, i)}
		if collection.header != nil {
			publish.Header = collection.header(i)
		}
		c.now += time.Millisecond
		c.apply(publish)
	})
	if n := c.chunks(collection.kind); n < 2 {
		t.Fatalf("the collection has %d chunks, so it has crossed no boundary", n)
	}
	return c
}

func TestCheckpointsFollowCollectionsAcrossTheirChunks(t *testing.T) {
	for _, collection := range chunkedCollections {
		t.Run(collection.name+", removed one by one", func(t *testing.T) {
			c := filledStream(t, collection)
			c.now = time.Hour // from here on, one message id expires in each millisecond
			c.acrossBoundaries(collection.boundary, func(int) {
				c.now += time.Millisecond
				c.apply(command.DeleteMsgArgs{Seq: c.State().FirstSeq}.Command())
				c.apply(command.Command{Kind: command.Tick})
			})
			if c.State().Msgs != 0 || c.window.Len() != 0 {
				t.Errorf("%d messages and %d ids are left", c.State().Msgs, c.window.Len())
			}
		})

		t.Run(collection.name+", purged", func(t *testing.T) {
			c := filledStream(t, collection)
			for _, purge := range []command.PurgeArgs{{Filter: "s.1.*"}, {Keep: uint64(collection.boundary / 4)}, {}} {
				c.apply(purge.Command())
				c.roundTrip()
			}
		})
	}
}
