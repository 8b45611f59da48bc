package hostile

import (
	"fmt"
	"strings"
)

// The streams fN combine the optional features, and feed each other through sources, backups and push consumers. fN has the subjects fN.>.
const featureStreams = 3

func (g *Generator) featureStream() string { return fmt.Sprintf("f%d", g.below(featureStreams)) }

// featureSubject draws a subject of a stream. Clients may also publish to wildcards.
func (g *Generator) featureSubject(stream string) string {
	return stream + pick(g, ".a", ".a", ".b", ".c", ".a.b", ".*", ".>", ".*.b", ".>.b")
}

// Features draws an operation that creates or changes a stream with optional features, and then uses them.
func (g *Generator) Features() Operation {
	stream := g.featureStream()
	var b []byte
	request := func(words, body string) { b = g.publish(b, "$JS.API."+words, g.inbox(), body) }
	if g.chance(6) {
		request("STREAM.DELETE."+stream, "")
	}
	request(pick(g, "STREAM.CREATE.", "STREAM.CREATE.", "STREAM.UPDATE.")+stream, g.featureConfig(stream))
	switch consumer := g.consumer(); g.below(6) {
	case 0:
		request("CONSUMER.CREATE."+stream+"."+consumer, object(validConsumer(g, stream, consumer)))
	case 1:
		request("CONSUMER.CREATE."+stream+"."+consumer, fmt.Sprintf(
			`{"stream_name":%q,"config":{"deliver_subject":"%s.a","ack_policy":"explicit","max_ack_pending":5,"max_deliver":2}}`, stream, g.featureStream()))
	case 2:
		request("STREAM.SNAPSHOT."+stream, object(`"deliver_subject":`+quote(pick(g, g.inbox(), g.featureStream()+".a", g.text()))))
	case 3:
		request("STREAM.PURGE."+stream, pick(g, "", `{"keep":1}`, `{"seq":4611686018427387903}`, `{"filter":`+quote(g.featureSubject(stream))+`}`))
	}
	return Operation{Name: "optional features of streams", Bytes: g.featureMessages(b, stream)}
}

func (g *Generator) featureConfig(stream string) string {
	other := g.featureStream()
	transform := func(from, to string) string {
		return fmt.Sprintf(`{"src":"%s.*","dest":"%s.%s"}`, from, to, pick(g, "$1", "a", "{{partition(2,1)}}", "{{random(2)}}", "{{split(1,a)}}"))
	}
	origin := object(`"name":`+quote(other), pick(g, "", "", `"filter_subject":`+quote(pick(g, g.featureSubject(other), g.text())),
		`"subject_transforms":[`+transform(other, stream)+`]`, `"opt_start_seq":18446744073709551615`,
		`"external":{"api":"`+originAPI+`"}`, `"external":{"api":`+quote(other)+`,"deliver":`+quote(pick(g, "", other, g.text()))+`}`))
	subjects := `"subjects":["` + stream + `.>"],`
	fields := []string{`"name":` + quote(stream), pick(g, subjects+`"allow_msg_schedules":true`, subjects+`"allow_msg_schedules":true`,
		subjects+`"allow_msg_counter":true`, subjects+`"sources":[`+origin+`]`, `"mirror":`+origin)}
	for _, field := range []string{`"allow_atomic":true`, `"allow_batched":true`, `"allow_msg_ttl":true`, `"allow_rollup_hdrs":true`, `"storage":"memory"`} {
		if g.chance(2) {
			fields = append(fields, field)
		}
	}
	if most := g.limits.ReplicasMax; most > 1 {
		fields = append(fields, fmt.Sprintf(`"num_replicas":%d`, pick(g, 1, most, most)))
	}
	for range g.below(3) {
		// Republished messages go to the client: a ring of streams would never come to rest.
		fields = append(fields, pick(g, `"max_msgs":2`, `"max_bytes":200`, `"max_msgs_per_subject":1`, `"max_age":1000000000`, `"discard":"new"`,
			`"subject_delete_marker_ttl":1000000000`, `"retention":"interest"`, `"retention":"workqueue"`, `"sealed":true`, `"max_msg_size":150`,
			`"first_seq":4611686018427387900`, `"subject_transform":`+transform(stream, other), `"republish":`+transform(stream, strings.TrimSuffix(Inbox, ".>"))))
	}
	return object(fields...)
}

// featureMessages appends a few messages: single ones, an atomic batch or a fast batch.
func (g *Generator) featureMessages(b []byte, stream string) []byte {
	count, form := 1+g.below(6), g.below(4)
	for i := 1; i <= count; i++ {
		hdr, reply := "NATS/1.0\r\n", g.inbox()
		for range g.below(3) {
			hdr += g.featureFields(stream) + "\r\n"
		}
		switch {
		case form == 0 && i == count:
			hdr += "Nats-Batch-Commit: " + pick(g, "1", "eob") + "\r\n"
			fallthrough
		case form == 0:
			hdr += fmt.Sprintf("Nats-Batch-Id: b\r\nNats-Batch-Sequence: %d\r\n", i)
		case form == 1:
			reply += fmt.Sprintf(".b.%d.%s.%d.%d.$FI", pick(g, numbers...), pick(g, "ok", "fail"), pick(g, int64(i), int64(i), pick(g, numbers...)),
				pick(g, min(i-1, 1), g.below(5)))
		}
		if hdr += "\r\n"; g.chance(8) {
			hdr = hdr[g.below(9) : len(hdr)-g.below(4)]
		}
		b = fmt.Appendf(b, "HPUB %s %s %d %d\r\n%s\r\n", g.featureSubject(stream), reply, len(hdr), len(hdr), hdr)
	}
	return b
}

// featureFields draws header fields that belong together.
func (g *Generator) featureFields(stream string) string {
	subject := func() string {
		return pick(g, g.featureSubject(stream), g.featureSubject(stream), stream+".t", stream+"..", "")
	}
	schedule := "Nats-Schedule: " + pick(g, "@every 1s", "* * * * * *", "0 0 0 29 2 *", "@every 2562047h", "@at "+pick(g, times...)) +
		"\r\nNats-Schedule-Target: " + subject()
	return pick(g, schedule, schedule+"\r\nNats-Schedule-Source: "+subject(), schedule+"\r\nNats-Schedule-Rollup: sub\r\nNats-Schedule-TTL: 1s",
		"Nats-Schedule-Next: purge\r\nNats-Scheduler: "+subject(), fmt.Sprint("Nats-Incr: ", pick(g, numbers...)), "Nats-Incr: 1\r\nNats-Counter-Sources: null",
		"Nats-Rollup: "+pick(g, "sub", "all"), "Nats-TTL: "+pick(g, "1s", "never", "9223372036854775807"), "Nats-Msg-Id: "+pick(g, "a", "b"),
		"Nats-Marker-Reason: MaxAge", "Nats-Expected-Last-Subject-Sequence: 0\r\nNats-Expected-Last-Subject-Sequence-Subject: "+subject())
}
