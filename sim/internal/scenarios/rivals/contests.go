package rivals

import (
	"bytes"
	"fmt"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
)

// kind is something that rivals compete for.
type kind struct {
	name string
	// bucket gives the stream the name of a key-value bucket, whose watches the server treats as lists.
	bucket bool
	// options returns the members of the stream's configuration that set it apart.
	options func(e *scenario.Env) string
	// turn is one attempt of a rival to change the stream.
	turn func(*rival, *contest)
}

var kinds = []kind{
	{name: "LEASES", bucket: true, options: leaseOptions, turn: (*rival).lease},
	{name: "COUNTERS", options: counterOptions, turn: (*rival).count},
	{name: "ACCOUNTS", options: accountOptions, turn: (*rival).transfer},
}

// contest is a stream with so few keys that the rivals get in each other's way.
type contest struct {
	kind
	stream, prefix string
}

func newContest(k kind, tag string) *contest {
	name := tag + "_" + k.name
	if k.bucket {
		return &contest{kind: k, stream: "KV_" + name, prefix: "$KV." + name + "."}
	}
	return &contest{kind: k, stream: name, prefix: name + "."}
}

func (c *contest) keys() []string { return []string{c.prefix + "a", c.prefix + "b"} }

func (c *contest) creation(e *scenario.Env) scenario.Request {
	const config = `{"name":%q,"subjects":["%s>"],"num_replicas":%d,"allow_direct":true,%s}`
	return scenario.API("STREAM.CREATE."+c.stream, config, c.stream, c.prefix, e.Plan.SafeReplicas(), c.options(e))
}

func (c *contest) lastMessage(key string) scenario.Request {
	return scenario.API("STREAM.MSG.GET."+c.stream, `{"last_by_subj":%q}`, key)
}

// expecting returns the condition of a compare-and-set. With 0, the key must have no message.
func expecting(revision uint64) string {
	return fmt.Sprint("Nats-Expected-Last-Subject-Sequence: ", revision)
}

// deletion returns the marker that deletes a revision of a key.
func deletion(key string, revision uint64) write {
	return write{key: key, fields: []string{expecting(revision), "KV-Operation: DEL"}}
}

func leaseOptions(e *scenario.Env) string {
	markerTTL := time.Duration(e.Values["marker_seconds"]) * time.Second
	history := e.Values["history"]
	if markerTTL > 0 {
		history = 1 // with a longer history, the server would raise each TTL to that of the markers
	}
	return fmt.Sprintf(`"allow_msg_ttl":true,"max_msgs_per_subject":%d,"subject_delete_marker_ttl":%d`, history, markerTTL)
}

// lease tries to acquire, renew, release or take over a key with a TTL.
func (v *rival) lease(c *contest) {
	key := keyed.Pick(v.rand, c.keys()...)
	claim := func(revision uint64) *scenario.Answer {
		ttl := fmt.Sprint("Nats-TTL: ", v.rand.Between(1, 3))
		return v.ask(write{key: key, value: v.value(), fields: []string{expecting(revision), ttl}}.request())
	}

	// Libraries first try to create the key, and look at it only if that fails.
	if v.rand.Chance(500) {
		answer := claim(0)
		if answer.Succeeded() {
			return
		}
	}

	current, ok := v.read(c, key)
	holds := bytes.HasPrefix(current.Data, []byte(v.name))
	switch {
	case !ok:
	case holds && v.rand.Chance(500):
		v.ask(deletion(key, current.Seq).request())
	default:
		claim(current.Seq)
	}
}

func counterOptions(e *scenario.Env) string {
	return fmt.Sprintf(`"allow_msg_counter":true,"allow_atomic":true,"max_msgs_per_subject":%d`, e.Values["history"])
}

// count adds to one counter, or moves an amount between two, and then reads one.
func (v *rival) count(c *contest) {
	keys, amount := c.keys(), v.story.unique()
	addition := func(key string, n int) write {
		return write{key: key, fields: []string{fmt.Sprintf("Nats-Incr: %+d", n)}}
	}

	if v.rand.Chance(300) {
		v.commit([]write{addition(keys[0], -amount), addition(keys[1], amount)})
	} else {
		w := addition(keyed.Pick(v.rand, keys...), amount)
		w.fields = append(w.fields, fmt.Sprint("Nats-Msg-Id: ", amount))
		v.ask(w.request())
		if v.rand.Chance(300) {
			keyed.Pick(v.rand, v.story.rivals...).ask(w.request()) // a retry, which may come through another server
		}
	}
	v.read(c, keyed.Pick(v.rand, keys...))
}

func accountOptions(*scenario.Env) string { return `"allow_atomic":true,"max_msgs_per_subject":8` }

// transfer reads all accounts, and replaces them in one batch on the condition that no rival has been faster.
func (v *rival) transfer(c *contest) {
	var writes []write
	var newest uint64
	for _, key := range c.keys() {
		current, ok := v.read(c, key)
		if !ok {
			return
		}
		newest = max(newest, current.Seq)
		writes = append(writes, write{key: key, value: v.value(), fields: []string{expecting(current.Seq)}})
	}

	// A server that overlooks one condition shows that only in a batch that has no other.
	first, last := &writes[0], &writes[1]
	switch v.rand.Below(5) {
	case 0:
		first.fields = nil
	case 1:
		last.fields = nil
	case 2:
		first.fields = []string{fmt.Sprint("Nats-Expected-Last-Sequence: ", newest)}
		last.fields = nil
	case 3:
		v.ask(deletion(last.key, newest).request())
		return
	}
	v.commit(writes)
}
