package sidebyside

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// Sequences of the kind "configurations" send members of configurations that are invalid, or valid only together with others.

type list = []any

func transform(from, to string) object { return object{"src": from, "dest": to} }

var unusualStreamOptions = options{
	"description": {"d\n\"\\\t\u2028é<", strings.Repeat("d", 4097)}, "num_replicas": {1, 2, 6, -1}, "pedantic": {true},
	"subjects": {list{"u.*", "u.b"}, list{""}, list{"u", "u"}, list{"u..b"}, list{"$JS.API.x"}, list{"$SYS.x"}, list{"u b"}, list{">"}},
	"max_msgs": {-7, 3}, "max_bytes": {-7, 1000}, "max_msgs_per_subject": {-7, 3}, "max_msg_size": {-7}, "max_consumers": {-7, 1},
	"max_age": {-1, 99 * milli, 60 * second}, "duplicate_window": {-1, 99 * milli, 61 * second}, "compression": {"s2", "none", "zip"},
	"retention": {"interest", "workqueue", "other"}, "discard": {"new", "other"}, "discard_new_per_subject": {true},
	"deny_purge": {true}, "allow_rollup_hdrs": {true}, "allow_msg_ttl": {true}, "subject_delete_marker_ttl": {-1, milli, second},
	"allow_msg_counter": {true}, "allow_msg_schedules": {true}, "allow_atomic": {true}, "persist_mode": {"async", "default", "other"},
	"storage": {"memory", "tape"}, "sealed": {true}, "mirror_direct": {true}, "first_seq": {7}, "no_ack": {true},
	"placement":         {object{}, object{"preferred": "x"}, object{"cluster": "x"}},
	"subject_transform": {transform("u.*", "v.$1"), transform("u..", "v"), transform("u.*", "v.$2"), transform("", "v.>"), transform("u.*", "v.{{other(1)}}")},
	"republish":         {transform("u.*", "v.$1"), transform("u.*", "u.$1"), transform("w.*", "v.$1"), transform("u.*", "v.$2"), transform("", "v.>")},
}

var unusualConsumerOptions = options{
	"name": {"u", "other", "a.b"}, "description": {strings.Repeat("d", 4097)}, "num_replicas": {1, 2, -1}, "mem_storage": {true},
	"deliver_policy": {"last", "by_start_sequence", "by_start_time", "last_per_subject", "other"}, "opt_start_seq": {1},
	"opt_start_time": {"2120-01-01T00:00:00Z"}, "ack_policy": {"all", "explicit", "flow_control", "other"}, "ack_wait": {-5, second},
	"replay_policy": {"original", "other"}, "max_deliver": {-5, 1}, "backoff": {list{second, second}, list{-1}},
	"filter_subject": {"u.a", "u..b"}, "filter_subjects": {list{"u.>", "u.a"}, list{""}, list{"u.a", "u..b"}}, "sample_freq": {"50%", "x", "-1"},
	"max_waiting": {-7, 7}, "max_ack_pending": {-7, -1, 3, 900}, "max_batch": {-3, 9}, "max_expires": {-5, 5}, "flow_control": {true},
	"deliver_subject": {"nobody", "nobody", "nobody", "u.a", "nobody.*", "nobody.."}, "idle_heartbeat": {-5, 5, second}, "rate_limit_bps": {8},
	"inactive_threshold": {-1, 4000 * second}, "priority_groups": {list{"g"}, list{""}, list{"a b"}}, "direct": {true},
	"priority_policy": {"overflow", "pinned_client", "other"}, "priority_timeout": {second},
}

// some sets up to five members.
func (o options) some(s *sequence, into object) object {
	names := slices.Sorted(maps.Keys(o))
	for range s.random.IntN(6) {
		name := pick(s, names...)
		into[name] = pick(s, o[name]...)
	}
	return into
}

// withSecondStream creates a stream for the duration of use.
func (s *sequence) withSecondStream(config object, use func(name string)) {
	name := s.name + "T"
	config["name"] = name
	s.api("STREAM.CREATE."+name, encode(config))
	use(name)
	s.api("STREAM.DELETE."+name, "")
}

func (s *sequence) tryStream() {
	config := pick(s, object{}, object{}, object{"pedantic": true}, object{"persist_mode": "async"}, object{"discard": "new"},
		object{"subject_transform": transform("u.>", "v.>"), "republish": transform(">", ">")})
	config["subjects"] = list{"u.>"}
	s.withSecondStream(unusualStreamOptions.some(s, config), func(name string) {
		s.api("STREAM.UPDATE."+name, encode(unusualStreamOptions.some(s, object{"name": name, "subjects": list{"u.>"}})))
	})
}

func (s *sequence) tryConsumers() {
	limits := pick(s, object{}, object{}, object{"inactive_threshold": time.Hour, "max_ack_pending": 7})
	s.withSecondStream(object{"subjects": list{"u.>"}, "storage": "memory", "consumer_limits": limits}, func(name string) {
		for range 2 {
			config := unusualConsumerOptions.some(s, pick(s, object{}, object{}, object{"deliver_subject": "nobody"},
				object{"deliver_subject": "nobody", "ack_policy": "flow_control"}, object{"priority_policy": "overflow"}))
			config["durable_name"] = "u"
			s.api("CONSUMER.CREATE."+name+".u", encode(object{"stream_name": name, "config": config, "pedantic": pick(s, false, false, true)}))
		}
		s.api("CONSUMER.DELETE."+name+".u", "")
	})
}

// tryTransform stores a message under a subject that a mapping function makes.
func (s *sequence) tryTransform() {
	function := pick(s, "wildcard(2)", "Wildcard(1)", "partition(7,1,2)", "partition(3)", "split(1,-)", "splitFromLeft(1,2)", "splitFromRight(1,2)",
		"sliceFromLeft(1,2)", "sliceFromRight(1,3)", "left(1,2)", "right(2,1)", "wildcard(3)", "wildcard(x)", "left(1)", "split(1,-,x)", "wildcard()")
	config := object{"subjects": list{"u.>"}, "storage": "memory", "subject_transform": transform("u.*.*.>", "v.{{"+function+"}}.>")}
	s.withSecondStream(config, func(name string) {
		s.request(pick(s, "u.abcdefg.hi.x", "u.a-b--c.d.x.y", "u.a.b.c", "u.a"), "", "x")
		s.api("STREAM.MSG.GET."+name, `{"seq":1}`)
	})
}
