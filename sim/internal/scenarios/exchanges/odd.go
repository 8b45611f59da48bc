package exchanges

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

// oddRequests is an exchange of requests that are unusual or wrong, with a stream that has random features switched on. The oracle decides
// which of them the stream has to accept. The client checks that each gets one prompt answer, and that the acknowledged messages are all that
// the stream has stored.
func (r *run) oddRequests() {
	o := &odd{stream: r.newStream(drawOddStream(r.rand))}
	o.answers = r.newInbox("the client of " + string(encode(o.config)))
	for range 3 {
		o.favourites = append(o.favourites, r.rand.Below(len(o.fields())))
	}

	actions := []func(){o.single, o.single, o.single, o.single, o.atomic, o.atomic, o.atomic, o.remove, o.changeConsumer, o.consume}
	for range r.rand.Between(15, 30) {
		keyed.Pick(r.rand, actions...)()
	}
	if r.rand.Chance(300) {
		o.update(object{"sealed": true})
		o.single()
		o.atomic()
		o.remove()
		o.expectRefused(fmt.Sprint(o.answers.subject, ".id.1.ok.1.2.$FI"))
	}
	o.expectEqual("the last sequence of "+string(encode(o.config)), o.info().State.Last, o.last)

	if o.config["sealed"] == nil && r.rand.Chance(300) {
		o.update(object{"no_ack": true})
		o.newInbox("a publisher to a stream with no_ack").ask(o.name+".a", nil)
	}
}

// drawOddStream draws the options of the stream. It is stored in files, because the oracle follows a stream through its log.
func drawOddStream(r *keyed.Rand) object {
	options := object{
		"storage": "file", "allow_atomic": r.Chance(900), "allow_batched": r.Chance(500), "allow_msg_ttl": r.Chance(600),
		"deny_delete": r.Chance(200), "max_msg_size": keyed.Pick(r, -1, -1, 200),
		"max_msgs": keyed.Pick(r, -1, -1, 4), "max_bytes": keyed.Pick(r, -1, -1, 700), "max_msgs_per_subject": keyed.Pick(r, -1, -1, 1, 2),
	}
	switch r.Below(5) {
	case 0:
		options["allow_msg_counter"], options["allow_msg_ttl"] = true, false
	case 1:
		options["allow_msg_schedules"], options["allow_rollup_hdrs"] = true, true
	case 2:
		options["discard"], options["allow_rollup_hdrs"] = "new", r.Chance(700)
		options["discard_new_per_subject"] = options["max_msgs_per_subject"] != -1 && r.Chance(500)
	case 3:
		options["deny_purge"], options["retention"] = r.Chance(500), keyed.Pick(r, "limits", "workqueue")
	default:
		options["allow_rollup_hdrs"] = true
	}
	return options
}

// odd is the client of oddRequests. Its stream has only the last sequence, and no messages.
type odd struct {
	*stream
	answers *inbox
	// favourites are the positions of the fields that this client uses most, so that they meet each other.
	favourites []int
}

func (o *odd) subject() string { return o.name + "." + keyed.Pick(o.rand, "a", "a", "b", "c.d") }

// fields draws a value, right or wrong, for each kind of header field. No timer that a field sets ends during the scenario.
func (o *odd) fields() []string {
	r := o.rand
	seq := keyed.Pick[any](r, o.last, o.last, o.last+1, 0, r.Below(int(o.last)+1), "x")
	schedule := fmt.Sprintf("Nats-Schedule: %s\r\nNats-Schedule-Target: %s",
		keyed.Pick(r, "@every 1h", "@every 1h", "@at 2100-01-01T00:00:00Z", "sometimes"), keyed.Pick(r, o.subject(), o.subject(), "elsewhere"))
	return []string{
		fmt.Sprint("Nats-Msg-Id: ", r.Below(4)),
		fmt.Sprint("Nats-Expected-Last-Msg-Id: ", r.Below(4)),
		"Nats-Expected-Stream: " + keyed.Pick(r, o.name, o.name, "OTHER"),
		fmt.Sprint("Nats-Expected-Last-Sequence: ", seq),
		fmt.Sprint("Nats-Expected-Last-Subject-Sequence: ", seq),
		fmt.Sprintf("Nats-Expected-Last-Subject-Sequence: %v\r\nNats-Expected-Last-Subject-Sequence-Subject: %s", seq, keyed.Pick(r, o.subject(), o.name+".*")),
		"Nats-Expected-Last-Subject-Sequence-Subject: " + o.subject(),
		"Nats-Rollup: " + keyed.Pick(r, "sub", "sub", "all", "some"),
		"Nats-TTL: " + keyed.Pick(r, "1h", "never", "0", "1ms", "soon"),
		"Nats-Incr: " + keyed.Pick(r, "+1", "-20", "1.5"),
		"KV-Operation: " + keyed.Pick(r, "DEL", "PURGE"),
		schedule,
		schedule + "\r\nNats-Schedule-" + keyed.Pick(r, "TTL: 1h", "TTL: soon", "Rollup: all", "Source: "+o.subject(), "Source: elsewhere", "Time-Zone: Nowhere"),
		fmt.Sprintf("Nats-Schedule-Next: %s\r\nNats-Scheduler: %s", keyed.Pick(r, "purge", "purge", "later"), o.subject()),
	}
}

// draft draws a message with up to so many odd fields, beside the given lines of its header.
func (o *odd) draft(oddFields int, lines ...string) *sites.Message {
	m := &sites.Message{Subject: o.subject(), Payload: make([]byte, o.rand.LogBetween(1, 250)-1)}
	if o.config["allow_msg_counter"] == true && o.rand.Chance(900) {
		lines, m.Payload = append(lines, "Nats-Incr: +7"), nil
	}
	for range o.rand.Below(oddFields + 1) {
		fields := o.fields()
		lines = append(lines, fields[keyed.Pick(o.rand, o.rand.Below(len(fields)), keyed.Pick(o.rand, o.favourites...))])
	}
	if len(lines) > 0 {
		m.Header = []byte("NATS/1.0\r\n" + strings.Join(lines, "\r\n") + "\r\n\r\n")
	}
	return m
}

// commit sends a message that gets an answer. If that is an acknowledgement, so many messages have been stored.
func (o *odd) commit(m *sites.Message, count uint64) {
	m.Reply = o.answers.subject
	o.answers.client.PublishMessage(m)

	ack := parsePubAck(o.answers.next(o.Now()+prompt, fmt.Sprintf("the answer to %q", m.Header)))
	switch {
	case ack.Error.Code != 0:
	case ack.Duplicate && ack.Seq > 0 && ack.Seq <= o.last:
	default:
		o.last += count
		o.expectEqual(fmt.Sprintf("the stream and the sequence of %q", m.Header), []any{ack.Stream, ack.Seq}, []any{o.name, o.last})
	}
}

func (o *odd) single() { o.commit(o.draft(2), 1) }

func (o *odd) atomic() {
	id, count := "Nats-Batch-Id: "+o.newName("batch"), o.rand.Between(1, 3)
	for position := 1; position < count; position++ {
		o.answers.client.PublishMessage(o.draft(1, id, fmt.Sprint("Nats-Batch-Sequence: ", position)))
	}
	o.commit(o.draft(1, id, fmt.Sprint("Nats-Batch-Sequence: ", count), "Nats-Batch-Commit: 1"), uint64(count))
}

// expectRefused publishes with a reply subject, and expects an error there.
func (o *odd) expectRefused(reply string) {
	in := o.listen(o.anyClient(), reply, "", "a publisher to the sealed stream "+o.name)
	in.ask(o.subject(), nil)
	if a := in.next(o.Now()+prompt, "an error"); parsePubAck(a).Error.Code == 0 {
		o.Fail(classWrong, "%s gets %q", in.purpose, a)
	}
}

// remove deletes or purges. A purge never names a sequence beyond the stream, because that would move the last sequence.
func (o *odd) remove() {
	r := o.rand
	if r.Chance(500) {
		o.request("$JS.API.STREAM.MSG.DELETE."+o.name, encode(object{"seq": r.Below(int(o.last) + 2), "no_erase": r.Chance(800)}))
		return
	}
	o.request("$JS.API.STREAM.PURGE."+o.name, encode(object{
		"filter": keyed.Pick(r, "", ">", o.subject(), o.name+".*"), "seq": keyed.Pick(r, 0, r.Below(int(o.last)+1)), "keep": keyed.Pick(r, 0, 0, 2),
	}))
}

// changeConsumer creates, updates, resets or deletes one consumer, whether or not that suits its state.
func (o *odd) changeConsumer() {
	r, path := o.rand, o.name+".odd"
	config := object{"durable_name": "odd", "ack_policy": keyed.Pick(r, "explicit", "explicit", "explicit", "all"), "ack_wait": time.Hour}
	maps.Copy(config, keyed.Pick(r,
		object{}, object{"filter_subject": o.subject()}, object{"deliver_policy": "last_per_subject", "filter_subject": o.name + ".>"},
		object{"deliver_policy": "by_start_sequence", "opt_start_seq": 2}))

	if r.Chance(200) {
		o.request("$JS.API.CONSUMER.DELETE."+path, nil)
	}
	action := keyed.Pick(r, "", "", "create", "update")
	o.request("$JS.API.CONSUMER.CREATE."+path, encode(object{"stream_name": o.name, "config": config, "action": action}))
}

// consume fetches from the consumer, and then resets it. Nobody listens for either request if the consumer does not exist.
func (o *odd) consume() {
	path := o.name + ".odd"
	exists := o.request("$JS.API.CONSUMER.INFO."+path, nil).Succeeded()
	for range o.rand.Between(1, 3) {
		o.answers.ask("$JS.API.CONSUMER.MSG.NEXT."+path, []byte(`{"no_wait":true}`))
		fetched := o.answers.next(o.Now()+prompt, "the answer to a pull request")
		served := response.Status(fetched.Header) != response.NoResponders
		o.expectEqual(fmt.Sprintf("whether anybody serves %s, given the answer %q", path, fetched), served, exists)
	}
	if exists {
		o.request("$JS.API.CONSUMER.RESET."+path, encode(object{"seq": keyed.Pick(o.rand, 0, 0, 1, 3)}))
	}
}
