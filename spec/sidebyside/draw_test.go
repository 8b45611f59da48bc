package sidebyside

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// pick draws one of the values.
func pick[V any](s *sequence, values ...V) V { return values[s.random.IntN(len(values))] }

type object = map[string]any

// options sets members of an object: each with one of its values, or not at all.
type options map[string][]any

func (o options) draw(s *sequence, into object, names ...string) {
	for _, name := range names {
		if value := pick(s, append([]any{nil, nil}, o[name]...)...); value != nil {
			into[name] = value
		}
	}
}

func encode(value any) string {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(data)
}

const second, milli = int64(time.Second), int64(time.Millisecond)

// What is drawn of durations keeps things from happening at one instant, or less than a second before a comparison is made: those
// are multiples of 4 seconds apart. Waits for acknowledgements have 3.3, 7.3 and 33.3 seconds, lives of messages 5, 13 and 41, requests
// for messages 11 and 43.

var streamOptions = options{
	"max_msgs": {1, 4, 9}, "max_bytes": {150, 400}, "max_msgs_per_subject": {1, 2, 3}, "max_msg_size": {30, 90},
	"max_age": {5 * second, 41 * second}, "discard": {"new"}, "duplicate_window": {7 * second},
	"allow_rollup_hdrs": {true}, "deny_delete": {true}, "deny_purge": {true}, "allow_direct": {true},
	"discard_new_per_subject": {true}, "allow_msg_ttl": {true, true}, "subject_delete_marker_ttl": {16 * second},
	"first_seq": {50}, "allow_atomic": {true}, "allow_batched": {true}, "no_ack": {true},
}

var streamMembers = []string{"max_msgs", "max_bytes", "max_msgs_per_subject", "max_msg_size", "max_age", "discard", "duplicate_window",
	"allow_rollup_hdrs", "deny_delete", "deny_purge", "allow_direct", "discard_new_per_subject", "allow_msg_ttl",
	"subject_delete_marker_ttl", "first_seq", "allow_atomic", "allow_batched"}

func (s *sequence) stream() string { return s.name + "A" }

func (s *sequence) drawSubject() string {
	return s.name + "." + pick(s, "a", "b", "a.x", "a.y", "b.x", "c")
}

func (s *sequence) drawFilter() string {
	return s.name + "." + pick(s, "a", "b", "a.*", "*.x", ">", "*", "a.>")
}

func (s *sequence) drawSeq() int {
	return 1 + s.random.IntN(12) + pick(s, 0, 0, 49)
}

func (s *sequence) putStream(verb string) {
	config := object{"name": s.stream(), "subjects": []string{s.name + ".>"}, "storage": pick(s, "memory", "file")}
	if s.retention == "" {
		s.retention = pick(s, "limits", "interest", "workqueue")
		if s.orderly || s.kind.name == "copies" || s.kind.name == "schedules" && s.retention == "interest" {
			s.retention = "limits"
		}
	}
	config["retention"] = s.retention
	streamOptions.draw(s, config, streamMembers...)
	avoidDifferences(config)
	if s.orderly {
		for _, name := range []string{"max_msgs_per_subject", "allow_rollup_hdrs"} {
			delete(config, name)
		}
	}
	if s.orderly || !s.aging {
		for _, name := range []string{"max_age", "allow_msg_ttl", "subject_delete_marker_ttl"} {
			delete(config, name)
		}
	}
	if s.perSubject == nil { // an update that changes it and other limits removes messages in another order
		s.perSubject = any(0)
		if most := config["max_msgs_per_subject"]; most != nil {
			s.perSubject = most
		}
	}
	if config["max_msgs_per_subject"] = s.perSubject; s.perSubject == any(0) {
		delete(config, "max_msgs_per_subject")
		delete(config, "discard_new_per_subject")
	}
	for name, value := range s.kind.stream { // order-free: each member on its own
		if config[name] = value; value == nil {
			delete(config, name)
		}
	}
	s.marks = s.marks || config["subject_delete_marker_ttl"] != nil
	if verb == "UPDATE" && s.marks { // markers may be under way although the update turns them off
		delete(config, "discard")
	}
	s.api("STREAM."+verb+"."+s.stream(), encode(config))
}

var consumerOptions = options{
	"ack_wait": {7300 * milli, 33300 * milli}, "max_deliver": {1, 2, 3}, "backoff": {[]int64{3300 * milli, 7300 * milli}},
	"max_ack_pending": {1, 3}, "headers_only": {true}, "max_batch": {2}, "max_bytes": {300}, "max_expires": {13 * second},
	"max_waiting": {1, 2}, "inactive_threshold": {53 * second}, "sample_freq": {"100"}, "metadata": {object{"k": "v"}},
}

var consumerMembers = []string{"ack_wait", "max_deliver", "backoff", "max_ack_pending", "headers_only", "max_batch", "max_bytes",
	"max_expires", "max_waiting", "inactive_threshold", "sample_freq", "metadata"}

func (s *sequence) drawConsumer() string { return pick(s, "c1", "c2", "c3") }

func (s *sequence) putConsumer() {
	name := s.drawConsumer()
	config := object{"durable_name": name, "ack_policy": pick(s, "explicit", "explicit", "none")}
	if s.orderly {
		config["ack_policy"] = "all"
	}
	consumerOptions.draw(s, config, consumerMembers...)
	if s.sampled = s.sampled || config["sample_freq"] != nil; s.sampled { // see the table of differences
		config["sample_freq"] = "100"
	}
	if s.aging {
		delete(config, "max_ack_pending")
	}
	s.bounded = s.bounded || config["max_ack_pending"] != nil
	policies := []string{"all", "all", "new", "last", "by_start_time", "by_start_sequence"}
	if s.retention == "interest" {
		policies = policies[:5]
	}
	switch policy := pick(s, policies...); policy {
	case "by_start_sequence":
		config["deliver_policy"], config["opt_start_seq"] = policy, 1 // later ones are in the table of differences
	case "by_start_time":
		config["deliver_policy"], config["opt_start_time"] = policy, time.Now().Add(-pick(s, 0, 20*time.Second, time.Hour)).UTC()
	default:
		config["deliver_policy"] = policy
	}
	switch name { // a consumer keeps its filters: see the table of differences
	case "c2":
		config["filter_subject"] = s.filter
	case "c3":
		config["filter_subjects"] = s.filters
	}
	if pick(s, false, false, true) {
		config["deliver_subject"] = s.name + "_to." + name
		delete(config, "max_waiting")
		if config["max_deliver"] == nil { // deliveries without end would drift apart by a millisecond each
			config["max_deliver"] = 3
		}
		if s.aging { // what is delivered again depends on when markers come and go
			config["ack_policy"] = "none"
			delete(config, "backoff")
		}
	} else {
		if config["max_deliver"] != nil { // see the table of differences
			config["max_deliver"] = 1
			delete(config, "backoff")
		}
		if config["ack_policy"] != "none" {
			delete(config, "inactive_threshold")
		}
	}
	request := object{"stream_name": s.stream(), "config": config}
	if action := pick(s, "", "create", "update"); action != "" {
		request["action"] = action
	}
	s.api("CONSUMER.CREATE."+s.stream()+"."+name, encode(request))
}

// drawID draws a message id. With interest retention none is used again after time has passed: see the table of differences.
func (s *sequence) drawID() string {
	id := pick(s, "i1", "i2", "i3")
	if s.retention == "interest" {
		return fmt.Sprint(id, "-", s.idEpoch)
	}
	return id
}

func (s *sequence) drawHeader() string {
	header := ""
	for range pick(s, 0, 0, 1, 1, 2) {
		seq := fmt.Sprint(s.drawSeq() - 1)
		lives := []string{"5s", "13", "41s", "never", "0", "x", "1ms", "-1"}
		if s.retention == "interest" { // what is none is another matter there
			lives = lives[:4]
		}
		header += pick(s,
			"Nats-Msg-Id: "+s.drawID(),
			"Plain: value",
			"Nats-TTL: "+pick(s, lives...),
			"Nats-Expected-Last-Sequence: "+seq,
			"Nats-Expected-Last-Subject-Sequence: "+seq,
			"Nats-Expected-Stream: "+pick(s, s.stream(), "T"),
			"Nats-Expected-Last-Msg-Id: "+s.drawID(),
			"Nats-Rollup: "+pick(s, "sub", "all", "bad"),
			"KV-Operation: "+pick(s, "PURGE", "DEL"),
		) + "\r\n"
	}
	if header == "" {
		return ""
	}
	return "NATS/1.0\r\n" + header + "\r\n"
}

func (s *sequence) publish() {
	body := strings.Repeat("x", pick(s, 1, 0, 10, 40, 80))
	s.request(s.drawSubject(), s.drawHeader(), body)
}

func (s *sequence) pull() {
	request := object{"batch": pick(s, 1, 2, 5)}
	if pick(s, true, false) {
		request["no_wait"] = true
		if s.bounded { // see the table of differences
			request["batch"] = 1
		}
	} else {
		request["expires"] = pick(s, 11*second, 43*second)
	}
	if pick(s, false, false, false, true) {
		request["max_bytes"] = pick(s, 100, 200, 400)
	}
	s.do(receiver, publication("$JS.API.CONSUMER.MSG.NEXT."+s.stream()+"."+s.drawConsumer(), s.name+"_in."+pick(s, "p1", "p2"), "", encode(request)))
}

func (s *sequence) ack() {
	if len(s.handed) == 0 {
		return
	}
	d := pick(s, s.handed[max(0, len(s.handed)-6):]...)
	kind := pick(s, "", "+ACK", "-NAK", "+WPI", "+TERM", "+TERM why", "-NAK {\"delay\":7100000000}")
	if kind == "-NAK" && strings.HasPrefix(d.sid, "p") { // a pull consumer may have delivered it for the last time: see the table of differences
		kind = "+ACK"
	}
	s.delayed = s.delayed || len(kind) > len("-NAK why") || time.Since(d.at) > 3*time.Second
	s.request(d.reply, "", kind)
}

func (s *sequence) ask() {
	stream, consumer := s.stream(), s.drawConsumer()
	one := func(bodies ...any) string { return encode(pick(s, bodies...)) }
	seq := s.drawSeq()
	apis := []string{"STREAM.INFO", "CONSUMER.INFO", "STREAM.MSG.GET", "DIRECT.GET", "CONSUMER.DELETE", "CONSUMER.PAUSE", "CONSUMER.LIST",
		"CONSUMER.NAMES", "STREAM.MSG.DELETE", "STREAM.PURGE"}
	if s.orderly {
		apis = apis[:8]
	}
	switch api := pick(s, apis...); api {
	case "STREAM.INFO":
		s.api("STREAM.INFO."+stream, one(object{}, object{"deleted_details": true}, object{"subjects_filter": s.drawFilter()}))
	case "CONSUMER.INFO", "CONSUMER.DELETE":
		s.api(api+"."+stream+"."+consumer, "")
	case "CONSUMER.LIST", "CONSUMER.NAMES":
		s.api(api+"."+stream, "")
	case "STREAM.MSG.GET", "DIRECT.GET":
		s.api(api+"."+stream, one(object{"seq": seq}, object{"last_by_subj": s.drawFilter()}, object{"next_by_subj": s.drawFilter(), "seq": seq}))
	case "STREAM.MSG.DELETE":
		s.api(api+"."+stream, one(object{"seq": seq}, object{"seq": seq, "no_erase": true}))
	case "STREAM.PURGE":
		if s.retention == "interest" { // see the table of differences
			seq = 0
		}
		s.api(api+"."+stream, one(object{}, object{"filter": s.drawFilter()}, object{"seq": seq}, object{"keep": 1}, object{"filter": s.drawFilter(), "keep": 2},
			object{"filter": s.drawFilter(), "seq": seq}))
	case "CONSUMER.PAUSE":
		s.pausedUntil = time.Now().Add(33 * time.Second)
		s.api(api+"."+stream+"."+consumer, encode(object{"pause_until": s.pausedUntil.UTC()}))
	}
}

// actions are what a sequence does, each as often as it stands here.
var actions = slices.Concat(
	slices.Repeat([]func(*sequence){(*sequence).publish}, 4),
	slices.Repeat([]func(*sequence){(*sequence).pull, (*sequence).ack}, 3),
	slices.Repeat([]func(*sequence){(*sequence).putConsumer, (*sequence).ask}, 2),
	[]func(*sequence){(*sequence).update, (*sequence).sleepLong},
)

func (s *sequence) update() {
	s.putStream("UPDATE")
	s.wait(4 * time.Second) // limits are enforced a little later
	s.api("STREAM.INFO."+s.stream(), "")
}

func (s *sequence) sleepLong() { s.wait(pick(s, 20*time.Second, 100*time.Second)) }
