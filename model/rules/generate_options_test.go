package rules_test

import (
	"fmt"
	"time"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
)

// This file draws the options that few streams and consumers have. They get logs of their own, because many of them rule out a common option.

// recentTime returns a time that the log has just passed, or will soon reach.
func (g *generator) recentTime() time.Time {
	return time.Unix(0, g.now).Add(pick(g, -3*time.Second, -time.Second, time.Second)).UTC()
}

// rareOrigin returns the configuration of a mirror or a source.
func (g *generator) rareOrigin() object {
	o := pick(g,
		object{"opt_start_seq": 3, "filter_subject": g.filter()},
		object{"opt_start_time": g.recentTime(), "subject_transforms": []object{{"src": "o.*", "dest": "s.{{wildcard(1)}}"}}},
		object{"consumer": object{"name": "copier", "deliver_subject": "copies"}, "external": object{"api": "other.api", "deliver": "other"}},
	)
	o["name"] = "O"
	return o
}

// rareStream returns the first configuration of a stream, or nil if the release refuses what was drawn.
func (g *generator) rareStream(seed uint64) []byte {
	o := object{"name": "S", "subjects": []string{"s.>"}}
	g.changeConfig(o)
	g.maybe(5, o, "storage", "memory")
	g.maybe(5, o, "persist_mode", "async")
	switch seed % 4 {
	case 0:
		o["subjects"], o["mirror"], o["mirror_direct"] = nil, g.rareOrigin(), g.oneIn(2)
	case 1:
		o["sources"], o["allow_msg_counter"] = []object{g.rareOrigin()}, seed%8 == 1
	case 2:
		o["metadata"], o["allow_msg_ttl"], o["max_msgs_per_subject"] = object{jsapi.MetadataKeepTTL: "true"}, true, 1
	default:
		g.maybe(2, o, "retention", "interest", "workqueue")
	}
	return g.release.Stream(jsapi.AppendJSON(nil, o), nil)
}

// changeRareStreamOptions draws the options that an update may change.
func (g *generator) changeRareStreamOptions(o object) {
	g.maybe(5, o, "description", "first", "second")
	g.maybe(8, o, "max_consumers", -1, 2)
	g.maybe(8, o, "max_msg_size", -1, 40)
	g.maybe(5, o, "compression", "none", "s2")
	g.maybe(8, o, "placement", object{"cluster": "C", "tags": []string{"ssd"}})
	g.maybe(3, o, "republish", object{"src": "s.>", "dest": "r.>", "headers_only": g.oneIn(2)})
	g.maybe(8, o, "consumer_limits", object{}, object{"inactive_threshold": time.Minute, "max_ack_pending": 100})
	for _, option := range []string{"no_ack", "allow_direct", "deny_delete", "deny_purge"} {
		g.maybe(10, o, option, true)
	}
	if isUpdate := g.stream != nil; isUpdate {
		g.maybe(25, o, "sealed", true)
	}
}

// addRareConsumerOptions draws the options that a consumer gets at its creation.
func (g *generator) addRareConsumerOptions(o object) {
	switch g.IntN(4) {
	case 0:
		o["deliver_policy"], o["opt_start_seq"] = "by_start_sequence", 1+g.seq()
	case 1:
		o["deliver_policy"], o["opt_start_time"] = "by_start_time", g.recentTime()
	}
	g.maybe(6, o, "replay_policy", "original")
	g.maybe(4, o, "sourcing", true)

	if o["deliver_subject"] == nil {
		g.maybe(4, o, "max_waiting", 2)
		if g.oneIn(2) {
			o["priority_groups"], o["priority_policy"] = []string{"jobs"}, pick(g, "overflow", "pinned_client", "prioritized")
		}
		return
	}
	g.maybe(4, o, "deliver_group", "workers")
	if g.oneIn(2) {
		o["flow_control"], o["idle_heartbeat"] = true, time.Second
	}
	switch g.IntN(4) {
	case 0:
		o["durable_name"], o["direct"] = "", true
	case 1:
		o["ack_policy"], o["ack_wait"] = "flow_control", 0
	}
}

// changeRareConsumerOptions draws the options that an update may change.
func (g *generator) changeRareConsumerOptions(o object) {
	delete(o, "filter_subjects")
	if g.oneIn(2) {
		o["filter_subject"], o["filter_subjects"] = "", pick(g, []string{"s.a", "s.b"}, []string{"s.b", "s.c", "s.d.>"}, []string{"*.a", "s.c"})
	}
	if o["ack_policy"] == "explicit" && g.oneIn(2) {
		o["backoff"], o["max_deliver"] = []float64{2e9, 5e9}, 4
		o["metadata"] = g.switches(o)
	}
	g.maybe(5, o, "description", "first", "second")
	g.maybe(5, o, "sample_freq", "50%")
	g.maybe(5, o, "headers_only", true, false)
	g.maybe(5, o, "inactive_threshold", 3*time.Second, time.Minute)
	g.maybe(5, o, "num_replicas", 1)

	if o["deliver_subject"] != nil {
		g.maybe(4, o, "rate_limit_bps", 8000)
		return
	}
	g.maybe(5, o, "max_batch", 2)
	g.maybe(5, o, "max_bytes", 1000)
	g.maybe(5, o, "max_expires", time.Second)
}

// switches draws the metadata that turns some of a consumer's extensions on.
func (g *generator) switches(consumer object) object {
	var config jsapi.ConsumerConfig
	if err := jsapi.Unmarshal(jsapi.AppendJSON(nil, consumer), &config); err != nil {
		panic(err)
	}
	metadata := object{}
	for _, key := range config.PossibleSwitches(g.version) {
		g.maybe(2, metadata, key, "true")
	}
	return metadata
}

// renewal returns a write with a TTL, or a compare-and-set that succeeds if the stream's last message has its subject.
func (g *generator) renewal() command.Command {
	hdr := header.Append(nil, header.TTL, "5s")
	if g.oneIn(2) {
		hdr = header.Append(nil, header.ExpectedLastSubjectSeq, fmt.Sprint(g.stream.State().LastSeq))
	}
	return command.Command{Kind: command.Publish, Subject: []byte("s.a"), Header: hdr}
}
