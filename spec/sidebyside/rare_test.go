package sidebyside

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weir/spec/gate"
)

// TestRareSequencesAreAnsweredAlike sends requests that are mostly invalid, to servers with the default options and to restricted ones.
// It runs one short sequence for each of TestSequencesAreAnsweredAlike.
func TestRareSequencesAreAnsweredAlike(t *testing.T) {
	gate.Only(t, "tries many cases")

	from, count := number(t, "SIDE_BY_SIDE_FROM", 0), number(t, "SIDE_BY_SIDE", 100)
	for first := from; first < from+count; first += batch {
		run := func(t *testing.T) {
			p := startPairWith(t, settings{restricted: first/batch%2 == 1})
			defer p.reference.close()
			for seed := first; seed < min(first+batch, from+count); seed++ {
				s := p.newSequence()
				s.random = rand.New(rand.NewPCG(uint64(seed), 1))
				for range 3 {
					pick(s, s.tryStream, s.tryStream, s.tryConsumers, s.tryConsumers, s.tryCopies, s.tryMessages)()
				}
				if p.clear(s); s.difference != "" && s.explanation == "" {
					t.Errorf("sequence %d: the servers differ for %s\n%.600s", seed, s.difference, s.steps[max(len(s.steps)-3, 0):])
				}
			}
		}
		t.Run(fmt.Sprint(first), func(t *testing.T) { synctest.Test(t, run) })
	}
}

// drawOrigin draws a mirror or a source.
func (s *sequence) drawOrigin() object {
	origin := object{"name": pick(s, s.name+"T", s.name+"T", s.name+"T", s.name+"M", "other", "a.b")}
	if pick(s, true, false) {
		return origin
	}
	return options{
		"filter_subject": {"u.a", "v.a", "u..a"}, "opt_start_seq": {1},
		"subject_transforms": {
			list{transform("u.*", "v.$1")}, list{transform("", "v.>")}, list{transform("u..", "v")}, list{transform("u.*", "v.$2")},
			list{transform("u.a", ""), transform("u.b", "v")}, list{transform("u.a", "v"), transform("u.*", "w")},
		},
	}.some(s, origin)
}

// tryCopies creates streams that copy another one.
func (s *sequence) tryCopies() {
	s.copied = true
	config := object{"subjects": list{"u.>"}, "storage": "memory", "max_msg_size": 100, "allow_direct": pick(s, true, false)}
	s.withSecondStream(config, func(string) {
		for range 4 {
			copier, origin, other := object{"name": s.name + "M", "storage": "memory"}, s.drawOrigin(), s.drawOrigin()
			switch s.random.IntN(5) {
			case 0: // nothing else is wrong with these sources: the servers check prefixes at different points
				origin = object{"name": "O"}
				origin["external"] = object{"api": pick(s, "$JS.other.API", "$JS.API", "a.*"), "deliver": pick(s, "", "d", "d.*")}
				if other = (object{"name": "P"}); pick(s, true, false) {
					origin["external"], other = object{"api": "$JS.other.API"}, origin
				}
			case 1:
				origin["consumer"] = object{"name": pick(s, "c", "c", "a.b"), "deliver_subject": pick(s, "d", "d", "d.*")}
			}
			if copier["sources"] = pick(s, any(nil), nil, any(list{origin}), any(list{origin, other})); copier["sources"] == nil {
				copier["mirror"] = origin
			}
			if pick(s, true, false, false) {
				options{"max_msg_size": {50}, "pedantic": {true}, "subjects": {list{"v.>"}}, "subject_delete_marker_ttl": {second}}.some(s, copier)
			}
			s.api("STREAM.CREATE."+s.name+"M", encode(copier))
			s.api("STREAM.DELETE."+s.name+"M", "")
		}
	})
}

// tryMessages sends unusual messages, pull requests and acknowledgements.
func (s *sequence) tryMessages() {
	config := object{"subjects": list{"u.>"}, "storage": pick(s, "memory", "file"), "allow_atomic": true, "max_consumers": 1}
	s.withSecondStream(config, func(name string) {
		for _, consumer := range []string{"u", "v"} {
			s.api("CONSUMER.CREATE."+name+"."+consumer,
				encode(object{"stream_name": name, "config": object{"durable_name": consumer, "ack_policy": "explicit", "sample_freq": "100"}}))
		}
		s.request("u.a", "", "x")
		if config["sealed"] = pick(s, true, false, false); config["sealed"] == true {
			s.api("STREAM.UPDATE."+name, encode(config))
		}
		for range 2 {
			s.request("u.a", withFields("", pick(s, "", fmt.Sprintf("Nats-Batch-Id: b%d\r\nNats-Batch-Sequence: 1\r\nNats-Batch-Commit: 1\r\n", s.replies))+
				pick(s, "Nats-Expected-Last-Sequence: x", "Nats-Expected-Last-Sequence: -1", "Nats-Schedule-Time-Zone: UTC", "Long: "+strings.Repeat("x", 1<<16))+"\r\n"), "x")
			s.do(receiver, publication("$JS.API.CONSUMER.MSG.NEXT."+name+".u", s.name+"_in.p1", "",
				pick(s, "", "1", "x", `{"batch":1,"min_pending":1}`, `{"batch":1,"id":"x"}`)))
		}
		s.request("$JS.ACK."+name+".u.1.1.1.1.0", "", pick(s, "-NAK 3s", "-NAK x", "-NAK {x", "+OK", "+TERM", "what"))
		s.wait(4 * time.Second)
		s.api("STREAM.MSG.DELETE."+name, pick(s, `{"seq":0}`, `{"seq":9}`, `{"seq":1,"other":1}`, `{"seq":x}`))
	})
}
