// Package hardreads is a scenario in which reads go wrong at the worst moment: a message is corrupted just before it is read, a key is
// overwritten while it is read, or an archive is cut off.
//
// Random corruption hardly ever reaches a reader, because the cache hides it until the scrub has repaired it. So the scenario starts
// servers of its own, which have no cache, and tells a few short stories on them.
package hardreads

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// Row is the scenario. It is an epilogue, so that it changes nothing in the run before it.
var Row = scenario.Row{
	Name: "hard-reads", PerMille: 150, Epilogue: true, OwnServers: true, AvoidsDamage: true,
	Draw: draw, Start: start,
}

const (
	storiesPerRun = 4
	// messages is how many a story stores. They fill several blocks.
	messages = 24
	// patience is how long a reader waits for an answer.
	patience = time.Second
)

var stories = []func(*story){
	(*story).gets, (*story).batchGet, (*story).durableConsumer, (*story).list, (*story).copyStream, (*story).backup, (*story).mqtt,
	(*story).cutArchive, (*story).overwrite,
}

// draw chooses different stories. The remainder of a step selects its story.
func draw(d *scenario.Draw) {
	for len(d.Steps) < storiesPerRun {
		step := d.Rand.Uint64() >> 32
		if !slices.ContainsFunc(d.Steps, func(other uint64) bool { return storyOf(other) == storyOf(step) }) {
			d.Steps = append(d.Steps, step)
		}
	}
}

func storyOf(step uint64) int { return int(step % uint64(len(stories))) }

// story is the state of one step.
type story struct {
	*sites.Pair
	rand   *keyed.Rand
	client *sites.Client
	// name is that of its stream, and the first token of its subjects.
	name    string
	inboxes int
}

func start(e *scenario.Env) scenario.Running {
	servers := e.Plan.SafeReplicas()
	reads := keyed.Pick(e.World.Key().Rand("disk reads"), 0, 1) // with one read at a time, the others wait while their messages change
	p := sites.StartLone(e.World, world.SiteConfig{Name: e.Name, Servers: servers, SegmentBytes: 32 << 10, Configure: func(_ int, c *engine.Config) {
		c.JetStream.CacheBytes, c.JetStream.CheckpointBytes, c.JetStream.BlockBytes, c.JetStream.Reads = 1, 2<<10, 4<<10, reads
	}}).For(e)
	p.Sleep(50 * time.Millisecond) // a server admits clients only once it has recovered its disk

	var told []int
	for _, step := range e.Steps {
		// The fuzzer may repeat a story, which would meet the damage of its first time.
		number := storyOf(step)
		if p.Failed() || slices.Contains(told, number) {
			continue
		}
		told = append(told, number)

		r := keyed.Key(step).Rand(e.Name)
		s := &story{Pair: p, rand: r, client: p.Hub.Connect(r.Below(servers)), name: fmt.Sprint("HARD", number)}
		s.client.API("$JS.API.STREAM.NAMES", "", nil)
		stories[number](s)
		s.client.Close()
	}
	return p.Report()
}

// subject and payload are those of the message with a sequence.
func (s *story) subject(seq int) string { return fmt.Sprint(s.name, ".", seq) }

func (s *story) payload(seq int) string {
	return fmt.Sprintf("<%s %d>%s", s.name, seq, strings.Repeat("x", 600))
}

// fill creates the story's stream, a bucket with one value for each key.
func (s *story) fill() {
	s.client.API("$JS.API.STREAM.CREATE."+s.name, s.config(), nil)
	for seq := 1; seq <= messages; seq++ {
		if answer := s.client.Request(s.subject(seq), []byte(s.payload(seq)), repairTime); !answer.Succeeded() {
			s.Fail("publish-failed", "a publish to %s is answered with %s", s.name, answer)
		}
		s.awaitBlocks()
	}
}

func (s *story) config() string {
	const format = `{"name":%q,"subjects":["%[1]s.*"],"num_replicas":%d,"max_msgs_per_subject":1,"allow_direct":true}`
	return fmt.Sprintf(format, s.name, s.Hub.Machines())
}

// awaitBlocks gives the servers time to write a message to its block. A later publish then drops the block from memory.
func (s *story) awaitBlocks() { s.Sleep(5 * time.Millisecond) }

// request returns the answer of the API, or nil.
func (s *story) request(endpoint, format string, args ...any) *sites.Message {
	return s.client.Request("$JS.API."+endpoint, fmt.Appendf(nil, format, args...), patience)
}

// listen subscribes to a new inbox, and returns its subject.
func (s *story) listen(each func(*sites.Message)) string {
	s.inboxes++
	inbox := fmt.Sprint("_H.", s.name, ".", s.inboxes)
	s.client.Subscribe(inbox, "", each)
	return inbox
}
