package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/wire"
)

// TestNoStepHandsAMessageToVeryManySubscriptions publishes several messages to more subscriptions than one step serves, and closes the
// connection. Each subscription gets the messages in order, other clients are served between the slices, and a subscription made meanwhile
// gets only later messages.
func TestNoStepHandsAMessageToVeryManySubscriptions(t *testing.T) {
	r := newRig(t, nil)
	const many = 2*subs.FanoutMax + 5
	r.open(1, `"name":"many"`)
	for i := range many {
		r.send(1, "SUB a "+itoa(i)+"\r\n")
	}
	r.send(1, "SUB b b\r\n")
	r.open(2, `"name":"publisher"`)
	r.open(3, `"name":"other"`)
	r.send(3, "SUB c c\r\n")
	r.read(1)
	r.send(2, "PUB a 1\r\n1\r\nPUB a 1\r\n2\r\nPUB b 1\r\n3\r\nPING\r\n")
	r.pub(2, "b", "", "4") // as if it had been on its way
	r.node.Step(event.Input{Kind: event.Closed, Conn: 2, Reason: wire.ClientClosed})
	r.send(3, "SUB a late\r\n")
	got := map[string]string{}
	var order []string
	late := ""
	steps := 0
	for ; ; steps++ {
		lines := strings.Split(r.read(1), "\r\n")
		for i := 0; i+1 < len(lines); i += 2 {
			sid := strings.Fields(lines[i])[2]
			got[sid] += lines[i+1]
			if sid == "b" {
				order = append(order, lines[i+1])
			}
		}
		if n := len(lines) / 2; n > 2*subs.FanoutMax {
			t.Fatalf("%d messages in one step", n)
		}
		r.pub(3, "c", "", "x")
		seen := r.read(3)
		if !strings.Contains(seen, "MSG c c 1") {
			t.Fatal("others are not served meanwhile")
		}
		late += strings.ReplaceAll(seen, "MSG c c 1\r\nx\r\n", "")
		if len(order) == 2 {
			break
		}
		if steps > 20 {
			t.Fatalf("%d subscriptions got something after %d steps", len(got), steps)
		}
		r.now.Mono += 1e6
		r.node.Step(event.Input{Kind: event.Woke})
		r.settle()
	}
	for i := range many {
		if got[itoa(i)] != "12" {
			t.Fatalf("subscription %d got %q", i, got[itoa(i)])
		}
	}
	if !slices.Equal(order, []string{"3", "4"}) || steps < 4 {
		t.Errorf("after both came %v, in %d steps", order, steps)
	}
	if late != "MSG a late 1\r\n2\r\n" {
		t.Errorf("who subscribed after the first message got %q", late)
	}
	if text := r.read(2); !strings.HasSuffix(text, "PONG\r\n") {
		t.Errorf("the publisher got %q", text)
	}
	if reading := readings(r.orders[2]); !slices.Equal(reading, []event.Reading{event.Paused}) {
		t.Errorf("orders for the publisher: %v", reading)
	}
}

func readings(orders []event.ConnOut) (list []event.Reading) {
	for _, o := range orders {
		if o.Reading != event.Unchanged {
			list = append(list, o.Reading)
		}
	}
	return list
}

// TestNoStepRoutesAllOfManyCostlyMessages publishes many messages at once to some thousand subscriptions. Others are served between the
// slices, and each subscription gets all messages in their order.
func TestNoStepRoutesAllOfManyCostlyMessages(t *testing.T) {
	gate.Only(t, "builds a large state")

	r := newRig(t, nil)
	const subscriptions, messages = 3000, 50
	r.open(1, `"name":"many"`)
	for i := range subscriptions {
		r.send(1, "SUB a "+itoa(i)+"\r\n")
	}
	r.open(2, `"name":"publisher"`)
	r.read(1)
	var all strings.Builder
	for i := range messages {
		fmt.Fprintf(&all, "PUB a 2\r\n%d\r\n", 10+i)
	}
	r.send(2, all.String())
	next, steps := make([]int, subscriptions), 0
	for total := 0; total < subscriptions*messages; steps++ {
		lines := strings.Split(r.read(1), "\r\n")
		received := len(lines) / 2
		if received > 2*subs.FanoutMax+subscriptions || steps > 0 && received == 0 {
			t.Fatalf("%d messages in step %d", received, steps)
		}
		for i := 0; i+1 < len(lines); i += 2 {
			var sid int
			if _, err := fmt.Sscanf(lines[i], "MSG a %d", &sid); err != nil || lines[i+1] != itoa(10+next[sid]) {
				t.Fatalf("subscription %d got %q after %d messages (%v)", sid, lines[i+1], next[sid], err)
			}
			next[sid]++
		}
		total += received
		r.now.Mono += 1e3
		r.node.Step(event.Input{Kind: event.Woke})
		r.settle()
	}
	if reading := readings(r.orders[2]); steps < 5 || !slices.Equal(reading, []event.Reading{event.Paused, event.Resumed}) {
		t.Errorf("%d steps, orders for the publisher: %v", steps, reading)
	}
}

// TestNoStepHandsAllDeliveriesToManySubscriptions pulls one batch into an inbox with very many subscriptions.
func TestNoStepHandsAllDeliveriesToManySubscriptions(t *testing.T) {
	gate.Only(t, "builds a large state")

	for subscriptions, messages := range map[int]int{1000: 200, 2*subs.FanoutMax + 5: 4} { // order-free: separate servers
		r := newPendingRig(t, "", 0)
		r.fill(1, `"ack_policy":"explicit"`)
		r.send(1, strings.Repeat("PUB s.0 0\r\n\r\n", messages))
		r.open(2, `"name":"many"`)
		for i := range subscriptions {
			r.send(2, "SUB wide "+itoa(i)+"\r\n")
		}
		r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c0", "wide", itoa(messages))
		total := 0
		for range 100 {
			n := strings.Count(r.read(2), "MSG s.0")
			if total += n; n > 2*subs.FanoutMax {
				t.Fatalf("%d deliveries in one step", n)
			}
			r.now.Mono += 1e3
			r.node.Step(event.Input{Kind: event.Woke})
			r.settle()
		}
		if total != subscriptions*messages {
			t.Errorf("%d deliveries, want %d", total, subscriptions*messages)
		}
	}
}

func TestPatternsOfTooManyShapesAreRefused(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"name":"many"`)
	for i := 0; r.out[1].Len() == 0 && i < subject.ShapeLevelsMax; i++ {
		r.send(1, "SUB "+strings.NewReplacer("0", "a.", "1", "*.").Replace(fmt.Sprintf("%08b%0100d", i, 0))+"b "+itoa(i)+"\r\n")
	}
	r.send(1, "SUB a.a a\r\nPUB a.a 0\r\n\r\n")
	if got := r.read(1); !strings.HasPrefix(got, "-ERR 'maximum subscriptions exceeded: ") || !strings.Contains(got, "MSG a.a a") {
		t.Errorf("got %q", got)
	}
}

// stepUntil wakes the server until a client has been sent a text, and returns the most messages that another client got in one step.
func (r *rig) stepUntil(waiter ident.Conn, text string, watched ident.Conn) (most int) {
	r.t.Helper()
	for seen, step := 0, 0; step < 1000; step++ {
		got := r.out[watched].String()
		if most, seen = max(most, strings.Count(got[seen:], "MSG ")), len(got); strings.Contains(r.out[waiter].String(), text) {
			return most
		}
		r.now.Mono += 1e3
		r.node.Step(event.Input{Kind: event.Woke})
		r.settle()
	}
	r.t.Fatalf("the client has %.200q, want %q", r.read(waiter), text)
	return 0
}

// subscribeMany subscribes n times with the same arguments.
func (r *rig) subscribeMany(id ident.Conn, args string, n int) {
	for i := range n {
		r.send(id, "SUB "+args+" "+itoa(i)+"\r\n")
	}
}

func TestNoStepHandsMessagesToVeryManySubscriptionsOfAnotherAccount(t *testing.T) {
	gate.Only(t, "builds a large state")

	for _, c := range []struct {
		name, publisher, subscriber, to, pattern string
		subscriptions, messages, stepMax         int
	}{
		{"a service", "b", "a", "orders", "orders", 2*subs.FanoutMax + 5, 2, subs.FanoutMax},
		{"a burst for a service", "b", "a", "orders", "orders", 3000, 30, 2 * subs.FanoutMax},
		{"a stream", "a", "b", "push.x", "from.a.x", subs.FanoutMax + 5, 2, subs.FanoutMax / 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := sharingAccounts(t)
			r.open(1, `"headers":true,"no_responders":true,"user":"`+c.publisher+`"`)
			r.open(2, `"user":"`+c.subscriber+`"`)
			r.subscribeMany(2, c.pattern, c.subscriptions)
			text := "SUB in 1\r\n"
			for i := range c.messages {
				text += fmt.Sprintf("PUB %s in 3\r\n#%d\r\n", c.to, 10+i)
			}
			r.send(1, text+"PING\r\n")
			if most := r.stepUntil(1, "PONG", 2); most > c.stepMax || r.read(1) != "PONG\r\n" {
				t.Errorf("%d messages in one step, or the publisher is answered", most)
			}
			got := strings.Split(r.read(2), "#")[1:]
			if len(got) != c.subscriptions*c.messages || !slices.IsSortedFunc(got, func(a, b string) int { return strings.Compare(a[:2], b[:2]) }) {
				t.Errorf("%d messages, want %d in order", len(got), c.subscriptions*c.messages)
			}
		})
	}
}

func TestRequestThatVeryManySubscriptionsRefuseHasNoResponders(t *testing.T) {
	gate.Only(t, "builds a large state")

	for _, args := range []string{"a", "a q"} {
		r := newRig(t, nil)
		r.open(1, `"headers":true,"no_responders":true,"echo":false`)
		r.subscribeMany(1, args, subs.FanoutMax+5)
		r.send(1, "SUB in in\r\nPUB a in 0\r\n\r\nPING\r\n")
		r.stepUntil(1, "PONG", 1)
		if got := r.read(1); !strings.HasPrefix(got, "HMSG in in") || strings.Count(got, "NATS/1.0 503") != 1 {
			t.Errorf("SUB %s: got %q", args, got)
		}
	}
}
