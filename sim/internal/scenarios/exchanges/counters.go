package exchanges

import (
	"fmt"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/sites"
)

// counters is an exchange with a counter stream that adds up the counters of two others. Each increment must reach the sum promptly.
func (r *run) counters() {
	counting := func(options object) *stream {
		options["allow_msg_counter"], options["storage"] = true, "file"
		return r.newStream(options)
	}
	origins := []*stream{counting(object{}), counting(object{})}

	// The name of the next stream is known in advance, and its sources have to map their subjects into that stream.
	sumName := fmt.Sprint("S", r.names+1)
	var sources []object
	for _, origin := range origins {
		transform := object{"src": origin.name + ".>", "dest": sumName + ".>"}
		sources = append(sources, object{"name": origin.name, "subject_transforms": []object{transform}})
	}
	sum := counting(object{"sources": sources})

	in := r.newInbox("the subscriber of a sum of counters")
	c := sum.newConsumer(object{"deliver_subject": in.subject, "ack_policy": "none"})
	r.Sleep(time.Second) // the sources connect to their origins

	totals := map[string]int{}
	for seq := range uint64(r.rand.Between(4, 10)) {
		to, key, increment := keyed.Pick(r.rand, origins[0], origins[1], sum), keyed.Pick(r.rand, "a", "b"), r.rand.Between(-50, 50)
		header := fmt.Appendf(nil, "NATS/1.0\r\nNats-Incr: %+d\r\n\r\n", increment)
		r.anyClient().PublishMessage(&sites.Message{Subject: to.name + "." + key, Header: header})

		totals[key] += increment
		a := in.expect(c.nextDelivery(seq+1, 1, 0))
		r.expectEqual("the sum of the counters "+key, string(a.Payload), fmt.Sprintf(`{"val":"%d"}`, totals[key]))
	}

	// A stream with sources never comes to rest.
	c.delete()
	r.apiWithin(catalogTime, "STREAM.DELETE."+sum.name, nil, nil)
	r.settle()
	r.streams = r.streams[:len(r.streams)-1]
}
