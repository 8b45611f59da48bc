package exchanges

import (
	"time"

	"weir/sim/internal/response"
)

// pins is an exchange with a consumer that serves one pinned client, while another one stands by. The pin moves several times.
func (r *run) pins() {
	timeout := time.Duration(r.rand.Between(3, 8)) * beat
	c := r.newStream(nil).newConsumer(object{
		"priority_policy": "pinned_client", "priority_groups": []string{priorityGroup}, "priority_timeout": timeout,
	})
	advisories := c.advisories("PINNED", "UNPINNED")
	pull := func(pin string, batch int) *inbox {
		in := c.pull(object{"group": priorityGroup, "id": pin, "batch": batch, "expires": time.Minute})
		r.Sleep(prompt)
		return in
	}
	// receive publishes a message, expects it at a request, and returns the pin that it names.
	receive := func(in *inbox) string {
		c.publish(1)
		return response.Field(in.expect(c.nextDelivery(c.last, 1, 0)).Header, "Nats-Pin-Id")
	}

	chosen := pull("", 1)
	var former string
	for range r.rand.Between(2, 3) {
		pin := receive(chosen)
		advisories.expect("PINNED")
		if pin == "" || pin == former {
			r.Fail(classWrong, "%s has pinned a client as %q, after one as %q", c.path, pin, former)
		}

		standby := pull("", 1)
		pull("another", 1).expect("423 Nats-Pin-Id mismatch")
		renewedAt := r.Now()
		pinned := pull(pin, 2)
		r.expectEqual("the pin of the second message", receive(pinned), pin)

		if r.rand.Chance(500) {
			r.api("CONSUMER.UNPIN."+c.path, object{"group": priorityGroup}, nil)
			advisories.expect("UNPINNED")
		} else {
			advisories.expectAt(renewedAt+timeout, "UNPINNED")
		}

		// The request of the client that was pinned ends when it would get its next message.
		pinned.intercept = func(a arrival) bool {
			return a.String() == "423 Nats-Wrong-Pin-Id, Nats-Pending-Messages: 1, Nats-Pending-Bytes: 0"
		}
		chosen, former = standby, pin
	}

	receive(chosen)
	advisories.expect("PINNED")
	r.expectEqual("the waiting requests of "+c.path, c.consumerInfo().Waiting, 0)
	c.delete()
}
