package rivals

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

const (
	statusNotFound   = 404
	consumerNotFound = 10014
	messageNotFound  = 10037

	// paddingMost lets a few values fill a small block.
	paddingMost = 600
)

// rival is a client that stays with one server. In a cluster, story.rivals is indexed by server.
type rival struct {
	story  *story
	client scenario.Client
	name   string
	rand   *keyed.Rand
}

// entry is the last message of a key. It is zero if the key has none, and a marker has no data.
type entry struct {
	Seq  uint64
	Data []byte
}

func (v *rival) connected() bool { return v.client.Connection() != 0 }

// ask sends a request once, and returns nil without an answer. It does not wait for a connection, because the server may be gone for good.
func (v *rival) ask(r scenario.Request) *scenario.Answer {
	if !v.connected() {
		return nil
	}
	return v.client.Request(r)
}

// read gets a key in either of the two ways that libraries have. ok is false if the server has not said what the key holds.
func (v *rival) read(c *contest, key string) (e entry, ok bool) {
	if v.rand.Chance(500) {
		var got struct{ Message entry }
		answer := v.ask(c.lastMessage(key))
		ok = answer.Succeeded(messageNotFound) && answer.Decode(&got)
		return got.Message, ok
	}

	answer := v.ask(scenario.API("DIRECT.GET."+c.stream+"."+key, ""))
	if answer == nil {
		return entry{}, false
	}
	seq, err := strconv.ParseUint(response.LastField(answer.Header, "Nats-Sequence"), 10, 64)
	return entry{Seq: seq, Data: answer.Payload}, err == nil || answer.Status == statusNotFound
}

// value returns a payload that begins with the rival's name, and that no other write has.
func (v *rival) value() []byte {
	return fmt.Appendf(nil, "%s %d %s", v.name, v.story.unique(), strings.Repeat(".", v.rand.Below(paddingMost)))
}

// write is a message with the fields of its header.
type write struct {
	key    string
	value  []byte
	fields []string
}

func (w write) request() scenario.Request {
	return scenario.Request{Subject: w.key, Header: scenario.Header(w.fields...), Body: w.value}
}

// commit sends writes as one atomic batch.
func (v *rival) commit(writes []write) {
	if !v.connected() {
		return
	}

	id := fmt.Sprint("Nats-Batch-Id: rivals-", v.story.unique())
	for i, w := range writes {
		w.fields = append(w.fields, id, fmt.Sprint("Nats-Batch-Sequence: ", i+1))
		if i < len(writes)-1 {
			v.client.Publish(w.request())
			continue
		}
		w.fields = append(w.fields, "Nats-Batch-Commit: 1")
		v.ask(w.request())
	}
}

// watch follows one key or all keys of a contest through an ordered consumer, until stop is called.
func (v *rival) watch(c *contest) (stop func()) {
	if !v.connected() {
		return func() {}
	}

	name := fmt.Sprint("rivalwatch", v.story.unique())
	inbox := "_R." + c.stream + name
	v.client.Subscribe(inbox, inbox, func(a *scenario.Answer) {
		if flowControl := a.Status != 0 && len(a.Reply) > 0; flowControl {
			v.client.Respond(a, "")
		}
	})

	const request = `{"stream_name":%q,"config":{"deliver_subject":%q,"deliver_policy":%q,"filter_subject":%q,"ack_policy":"none",` +
		`"mem_storage":true,"num_replicas":1,"flow_control":true,"idle_heartbeat":5000000000,"inactive_threshold":30000000000}}`
	policy := keyed.Pick(v.rand, "last_per_subject", "last_per_subject", "all")
	filter := keyed.Pick(v.rand, c.prefix+">", c.prefix+">", c.keys()[0])
	v.ask(scenario.API("CONSUMER.CREATE."+c.stream+"."+name, request, c.stream, inbox, policy, filter))

	return func() {
		v.ask(scenario.API("CONSUMER.DELETE."+c.stream+"."+name, ""))
		v.client.Unsubscribe(inbox, 0)
	}
}

// glance watches a contest for long enough to get what is stored.
func (v *rival) glance(c *contest) {
	stop := v.watch(c)
	v.client.Sleep(100 * time.Millisecond)
	stop()
}

// deleteWatches deletes the consumers that faults have left behind, which would expire while other scenarios compare backups.
func deleteWatches(admin scenario.Client, c *contest) {
	list := scenario.Query[struct{ Consumers []string }](admin, scenario.API("CONSUMER.NAMES."+c.stream, ""))
	for _, name := range list.Consumers {
		admin.Ensure(scenario.API("CONSUMER.DELETE."+c.stream+"."+name, ""), consumerNotFound)
	}
}
