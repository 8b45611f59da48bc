package sidebyside

import (
	"fmt"
	"strings"
	"time"
)

// kind is a feature that some sequences use beside everything else.
type kind struct {
	name string
	// stream are members of the stream's configuration that do not change; nil leaves one out.
	stream object
	// begin prepares a sequence when its stream exists; nil if there is nothing to prepare.
	begin func(*sequence)
	// actions are taken as often as all others together.
	actions []func(*sequence)
}

var kinds = []kind{
	{name: "plain"},
	{
		name: "batches", stream: object{"allow_atomic": true, "allow_batched": true, "discard": nil, "discard_new_per_subject": nil, "max_msg_size": nil},
		actions: []func(*sequence){(*sequence).publishAtomic, (*sequence).publishFast},
	},
	{
		name: "counters", stream: object{"allow_msg_counter": true, "discard": nil, "discard_new_per_subject": nil, "allow_msg_ttl": nil,
			"subject_delete_marker_ttl": nil, "max_msg_size": nil},
		actions: []func(*sequence){(*sequence).increment},
	},
	{
		name: "schedules", stream: object{"allow_msg_schedules": true, "discard": nil, "discard_new_per_subject": nil, "max_age": nil, "max_msgs": nil,
			"max_bytes": nil, "max_msg_size": nil},
		begin: func(s *sequence) { s.marks = true }, actions: []func(*sequence){(*sequence).publishSchedule, (*sequence).sleepLong},
	},
	{name: "groups", actions: []func(*sequence){(*sequence).putGrouped, (*sequence).pullGrouped, (*sequence).pullGrouped, (*sequence).publish}},
	{
		name: "copies", stream: object{"max_age": nil, "allow_msg_ttl": nil, "subject_delete_marker_ttl": nil, "first_seq": nil},
		begin: (*sequence).copyStream, actions: []func(*sequence){(*sequence).publish, (*sequence).askCopies},
	},
	{name: "configurations", actions: []func(*sequence){(*sequence).tryStream, (*sequence).tryConsumers, (*sequence).tryTransform}},
}

// publishAtomic publishes the messages of an atomic batch.
func (s *sequence) publishAtomic() {
	id, count := fmt.Sprint("b", s.replies), 1+s.random.IntN(4)
	for n := 1; n <= count; n++ {
		fields := fmt.Sprintf("Nats-Batch-Id: %s\r\nNats-Batch-Sequence: %d\r\n", id, n)
		if n == count {
			fields += "Nats-Batch-Commit: 1\r\n"
		}
		s.request(s.drawSubject(), withFields(s.drawHeader(), fields), strings.Repeat("x", pick(s, 1, 0, 10, 40)))
	}
}

// withFields adds fields to a header, which may be empty.
func withFields(header, fields string) string {
	return "NATS/1.0\r\n" + fields + strings.TrimPrefix(strings.TrimSuffix(header, "\r\n"), "NATS/1.0\r\n") + "\r\n"
}

// publishFast publishes the messages of a fast batch, sometimes with gaps.
func (s *sequence) publishFast() {
	const first, more, commit, end, ping = 0, 1, 2, 3, 4
	s.replies++
	flow, gap := pick(s, 1, 2, 3, 600), pick(s, "fail", "ok")
	publish := func(seq, operation int) {
		header := ""
		if gap == "fail" && pick(s, false, false, true) {
			header = "NATS/1.0\r\n" + pick(s, "Nats-Msg-Id: "+s.drawID(), "Nats-Msg-Id: "+s.drawID(), "Plain: value", "Nats-Expected-Stream: T") + "\r\n\r\n"
		}
		reply := fmt.Sprintf("reply.f%d.%d.%s.%d.%d.$FI", s.replies, flow, gap, seq, operation)
		s.do(caller, publication(s.drawSubject(), reply, header, strings.Repeat("x", pick(s, 1, 0, 10))))
	}
	publish(1, first)
	seq := 1
	for range s.random.IntN(6) {
		if pick(s, false, false, false, true) {
			publish(seq, ping)
			continue
		}
		seq += pick(s, 1, 1, 1, 1, 1, 2)
		publish(seq, more)
	}
	publish(seq+1, pick(s, commit, end))
}

func (s *sequence) increment() {
	s.request(s.drawSubject(), "NATS/1.0\r\nNats-Incr: "+pick(s, "1", "+2", "-5", "0", "123456789012345678901234567890", "x")+"\r\n\r\n",
		pick(s, "", "", "", "x"))
}

// publishSchedule publishes a message that is to be published later, once or again and again.
func (s *sequence) publishSchedule() {
	at := time.Now().Add(7 * time.Second).UTC().Format(time.RFC3339Nano)
	fields := "Nats-Schedule: " + pick(s, "@at "+at, "@at "+at, "@every 13s", "@every x") +
		"\r\nNats-Schedule-Target: " + s.name + "." + pick(s, "to", "to", "a", "*") + "\r\n" +
		pick(s, "", "", "Nats-Schedule-Source: "+s.name+".b\r\n", "Nats-Schedule-Rollup: sub\r\n", "Nats-Schedule-TTL: 5m\r\n")
	s.request(s.name+"."+pick(s, "plan", "plan2"), "NATS/1.0\r\n"+fields+"\r\n", pick(s, "", "x"))
}

// putGrouped makes a consumer of which groups of clients ask for messages.
func (s *sequence) putGrouped() {
	config := object{"durable_name": "g", "ack_policy": "explicit", "priority_groups": []string{"A"}, "priority_policy": s.policy}
	if s.policy == "pinned_client" {
		config["priority_timeout"] = 36_000 * second
		if s.pinsExpire {
			config["priority_timeout"] = 17 * second
		}
	}
	s.api("CONSUMER.CREATE."+s.stream()+".g", encode(object{"stream_name": s.stream(), "config": config}))
}

func (s *sequence) pullGrouped() {
	request := object{"batch": pick(s, 1, 2)}
	options{"group": {"A", "A", "A", "A", "A", "A", "B"}}.draw(s, request, "group")
	switch s.policy {
	case "overflow":
		options{"min_pending": {1, 3}, "min_ack_pending": {1, 2}}.draw(s, request, "min_pending", "min_ack_pending")
	case "pinned_client":
		if s.pinsExpire { // see the table of differences
			request["batch"] = 1
		}
	case "prioritized":
		request["expires"] = pick(s, 11*second, 43*second)
		options{"priority": {1, 2, 9, 10}}.draw(s, request, "priority")
	}
	s.do(receiver, publication("$JS.API.CONSUMER.MSG.NEXT."+s.stream()+".g", s.name+"_in."+pick(s, "p1", "p2"), "", encode(request)))
}

// copyStream makes a mirror of the stream, and a stream that takes a part of it.
func (s *sequence) copyStream() {
	s.copied = true
	s.api("STREAM.CREATE."+s.name+"M", encode(object{"name": s.name + "M", "mirror": object{"name": s.stream()}}))
	source := object{"name": s.stream(), "subject_transforms": []any{object{"src": s.name + ".a.*", "dest": "t" + s.name + ".$1"}}}
	if pick(s, true, false) {
		source = object{"name": s.stream(), "filter_subject": s.filter}
	}
	s.api("STREAM.CREATE."+s.name+"T", encode(object{"name": s.name + "T", "sources": []any{source}}))
	s.wait(20 * time.Second)
}

func (s *sequence) askCopies() {
	s.wait(20 * time.Second)
	s.api("STREAM.INFO."+s.name+"T", `{"subjects_filter":">"}`)
	s.api("STREAM.INFO."+s.name+"M", `{"subjects_filter":">"}`)
	s.api("STREAM.MSG.GET."+s.name+"M", encode(object{"seq": s.drawSeq()})) // what T holds has a random name in its headers
}
