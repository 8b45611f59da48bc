package conformance

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/model/jsapi"
)

// priorityRun is one consumer with a priority policy and its stream.
type priorityRun struct {
	t    *testing.T
	name string
	// pin is the last pin id that came with a message.
	pin string
}

func newPriorityRun(t *testing.T, policy string) *priorityRun {
	r := &priorityRun{t: t, name: uniqueName("S")}
	createStream(t, map[string]any{"name": r.name, "subjects": []string{r.name}, "storage": "memory"})
	t.Cleanup(func() { mustCall(t, "STREAM.DELETE."+r.name, nil, nil) })
	config := map[string]any{
		"durable_name": "c", "ack_policy": "explicit", "priority_policy": policy, "priority_groups": []string{"g", "h"},
	}
	mustCall(t, "CONSUMER.DURABLE.CREATE."+r.name+".c", map[string]any{"stream_name": r.name, "config": config}, nil)
	return r
}

func (r *priorityRun) publish(n int) {
	for range n {
		if _, err := conn.Request(r.name, nil, requestTimeout); err != nil {
			r.t.Fatalf("publish: %v", err)
		}
	}
}

// pull asks for messages; what comes is read by got.
func (r *priorityRun) pull(body string) *nats.Subscription {
	r.t.Helper()
	inbox := conn.NewInbox()
	sub, err := conn.SubscribeSync(inbox)
	if err != nil {
		r.t.Fatalf("subscribe: %v", err)
	}
	if err := conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+r.name+".c", inbox, []byte(body)); err != nil {
		r.t.Fatalf("pull: %v", err)
	}
	r.info() // the server has taken the request
	return sub
}

func (r *priorityRun) info() *jsapi.ConsumerInfo {
	r.t.Helper()
	var info jsapi.ConsumerInfo
	mustCall(r.t, "CONSUMER.INFO."+r.name+".c", nil, &info)
	return &info
}

// got reads so many messages and statuses and compares them, in a short form.
func (r *priorityRun) got(sub *nats.Subscription, want ...string) {
	r.t.Helper()
	for _, next := range want {
		msg, err := sub.NextMsg(requestTimeout)
		if err != nil {
			r.t.Fatalf("waiting for %s: %v", next, err)
		}
		text := strings.TrimSpace(msg.Header.Get("Status") + " " + msg.Header.Get("Description"))
		if text == "" {
			reply, _ := jsapi.ParseAckReply(msg.Reply)
			text = fmt.Sprint("message ", reply.StreamSeq)
		}
		if id := msg.Header.Get("Nats-Pin-Id"); id != "" {
			r.pin = id
			text += " pinned"
		}
		if text != next {
			r.t.Fatalf("got %q, want %q", text, next)
		}
	}
}

func TestPriorityOverflow(t *testing.T) {
	r := newPriorityRun(t, "overflow")
	r.got(r.pull(`{"batch":1}`), "400 Bad Request - Priority Group missing")
	r.got(r.pull(`{"batch":1,"group":"x"}`), "400 Bad Request - Invalid Priority Group")
	overflow := r.pull(`{"batch":9,"group":"g","min_pending":3}`)
	r.publish(2)
	r.got(r.pull(`{"batch":1,"group":"g"}`), "message 1")
	r.publish(2)
	r.got(overflow, "message 2")
	r.got(r.pull(`{"batch":2,"group":"g"}`), "message 3", "message 4")
}

func TestPriorityPrioritized(t *testing.T) {
	r := newPriorityRun(t, "prioritized")
	late := r.pull(`{"batch":1,"group":"g","priority":3}`)
	soon := r.pull(`{"batch":1,"group":"g","priority":1}`)
	r.got(r.pull(`{"batch":1,"group":"g","priority":10}`), "400 Bad Request - Priority must be between 0 and 9")
	r.publish(2)
	r.got(soon, "message 1")
	r.got(late, "message 2")
}

func TestPriorityPinnedClient(t *testing.T) {
	r := newPriorityRun(t, "pinned_client")
	first, second := r.pull(`{"batch":1,"group":"g"}`), r.pull(`{"batch":1,"group":"g"}`)
	r.publish(2)
	r.got(first, "message 1 pinned")
	if groups := r.info().PriorityGroups; len(groups) != 1 || groups[0].Group != "g" || groups[0].PinnedClientID != r.pin {
		t.Fatalf("%+v, pinned is %s", groups, r.pin)
	}
	r.got(r.pull(`{"batch":1,"group":"g","id":"x"}`), "423 Nats-Pin-Id mismatch")
	r.got(r.pull(fmt.Sprintf(`{"batch":1,"group":"g","id":%q}`, r.pin)), "message 2 pinned")
	old := r.pull(fmt.Sprintf(`{"batch":1,"group":"g","id":%q}`, r.pin))
	for group, code := range map[string]jsapi.Code{"": 10025, "x x": 10162, "x": 10160} { // order-free: each is refused
		if err := call(t, "CONSUMER.UNPIN."+r.name+".c", map[string]any{"group": group}, nil); err == nil || err.ErrCode != code {
			t.Fatalf("unpin %q: %v", group, err)
		}
	}
	mustCall(t, "CONSUMER.UNPIN."+r.name+".c", map[string]any{"group": "g"}, nil)
	r.publish(1)
	r.got(second, "message 3 pinned")
	r.publish(1)
	r.got(old, "423 Nats-Wrong-Pin-Id")
}
