package hostile

import (
	"fmt"
	"strconv"
	"strings"

	"weir/node/monitor"
)

// question asks a server about itself or the account, with random options.
func (g *Generator) question() Operation {
	questions := monitor.Questions()
	what := questions[g.below(len(questions))]
	subject := pick(g, "$SYS.REQ.SERVER.PING.", "$SYS.REQ.ACCOUNT.PING.", "$SYS.REQ.ACCOUNT.TENANT.", "$SYS.REQ.ACCOUNT.$G.", "$SYS.REQ.SERVER.PING.CONNZ.") + what
	if g.chance(2) { // what every account may ask
		what = pick(g, "CONNZ", "CONNZ", "STATZ")
		subject = "$SYS.REQ.ACCOUNT.PING." + what
	}
	var fields []string
	for range g.below(5) {
		name := pick(g, "offset", "limit", "cid", "sort", "auth", "subscriptions", "subscriptions_detail", "state", "user", "acc", "accounts", "streams",
			"consumer", "config", "include_unused", "server_name", "tags", "filter_subject", "account", "exact_match")
		value := strconv.FormatInt(pick(g, numbers...), 10)
		if g.chance(2) {
			value = pick(g, "true", "false", "null", `["TENANT"]`, quote(g.text()))
		}
		fields = append(fields, quote(name)+":"+value)
	}
	return Operation{Name: "question " + what, Bytes: g.publish(nil, subject, g.inbox(), object(fields...))}
}

// fill stores many messages, so that later requests have large answers.
func (g *Generator) fill() Operation {
	stream, n := g.stream(), g.limits.ListMax/4
	payload := strings.Repeat("x", pick(g, 0, 1, 100))
	keys := pick(g, 1, 100, 1<<20)
	var b []byte
	for range n {
		subject := fmt.Sprintf("%s.%d", stream, g.below(keys))
		if g.chance(4) {
			subject = fmt.Sprintf("%s.%d.%d", stream, g.below(16), g.below(keys))
		}
		b = g.publish(b, subject, "", payload)
	}
	return Operation{Name: "fill a stream", Bytes: b}
}

// flood sends many requests whose answers are large.
func (g *Generator) flood() Operation {
	stream, consumer := g.stream(), g.consumer()
	kinds := []struct{ subject, body string }{
		{"DIRECT.GET." + stream, `{"seq":1,"batch":100000}`},
		{"DIRECT.GET." + stream, `{"multi_last":[">"]}`},
		{"STREAM.INFO." + stream, `{"subjects_filter":">"}`},
		{"STREAM.INFO." + stream, `{"subjects_filter":">","deleted_details":true}`},
		{"STREAM.LIST", ""},
		{"CONSUMER.LIST." + stream, ""},
		{"CONSUMER.MSG.NEXT." + stream + "." + consumer, `{"batch":100000,"expires":30000000000}`},
		{"CONSUMER.MSG.NEXT." + stream + "." + consumer, `{"batch":100000,"no_wait":true}`},
		{"STREAM.MSG.GET." + stream, `{"last_by_subj":">"}`},
		{"STREAM.PURGE." + stream, `{"filter":"` + stream + `.*.1"}`},
	}
	k := kinds[g.below(len(kinds))]
	var b []byte
	for range 1 + g.below(pick(g, 10, g.limits.ListMax/100+1)) {
		b = g.publish(b, "$JS.API."+k.subject, g.inbox(), k.body)
	}
	return Operation{Name: "flood " + strings.TrimSuffix(strings.TrimSuffix(k.subject, "."+consumer), "."+stream), Bytes: b, Deaf: g.chance(4)}
}

// longList sends one request with the longest lists that fit.
func (g *Generator) longList() Operation {
	stream := g.stream()
	texts := func(format string) string {
		return g.list(g.limits.ListMax, func(i int) string { return fmt.Sprintf(`"`+format+`"`, i) })
	}
	pattern := pick(g, stream+".%d", stream+".*.%d", stream+".%d.*", stream+".%d.>", "*."+"%d")
	kinds := []struct{ name, subject, body string }{
		{"subjects of a stream", "STREAM.CREATE.L", `{"name":"L","subjects":[` + texts("l.%d") + `]}`},
		{"subjects of a stream", "STREAM.UPDATE.L", `{"name":"L","subjects":[` + texts("l.*.%d") + `]}`},
		{"last messages", "DIRECT.GET." + stream, `{"multi_last":[` + texts(pattern) + `]}`},
		{"filters of a consumer", "CONSUMER.CREATE." + stream, `{"stream_name":"` + stream + `","config":{"filter_subjects":[` + texts(pattern) + `]}}`},
		{"filters of the last messages", "CONSUMER.CREATE." + stream, `{"stream_name":"` + stream +
			`","config":{"deliver_policy":"last_per_subject","ack_policy":"explicit","filter_subjects":[` + texts(pattern) + `]}}`},
		{"backoff", "CONSUMER.CREATE." + stream + ".b", `{"stream_name":"` + stream + `","config":{"name":"b","ack_policy":"explicit","max_deliver":1000000,"backoff":[` +
			g.list(g.limits.ListMax, strconv.Itoa) + `]}}`},
		{"metadata", "STREAM.CREATE.M", `{"name":"M","subjects":["m"],"metadata":{` +
			g.list(g.limits.ListMax, func(i int) string { return fmt.Sprintf(`"k%d":""`, i) }) + `}}`},
	}
	k := kinds[g.below(len(kinds))]
	return Operation{Name: "long list: " + k.name, Bytes: g.publish(nil, "$JS.API."+k.subject, g.inbox(), k.body)}
}

// headers are the names of fields that mean something to servers.
var headers = []string{
	"Nats-Msg-Id", "Nats-Expected-Stream", "Nats-Expected-Last-Sequence", "Nats-Expected-Last-Msg-Id", "Nats-Expected-Last-Subject-Sequence",
	"Nats-Expected-Last-Subject-Sequence-Subject", "Nats-Rollup", "Nats-TTL", "Nats-Incr", "Nats-Batch-Id", "Nats-Batch-Sequence", "Nats-Batch-Commit",
	"Nats-Schedule", "Nats-Schedule-Target", "Nats-Schedule-TTL", "Nats-Trace-Dest", "Nats-Trace-Only", "Nats-Sequence", "Nats-Subject", "Nats-Stream",
	"Nats-Time-Stamp", "Nats-Required-Api-Level", "Nats-Request-Info", "Nats-Pin-Id", "Nats-Stream-Source", "Nats-Last-Sequence", "Status", "",
}

// header publishes a message with a header that is long, broken, or full of what servers understand.
func (g *Generator) header() Operation {
	var b strings.Builder
	name := "header with boundary values"
	for range 1 + g.below(4) {
		b.WriteString(headers[g.below(len(headers))] + ": " + pick(g, strconv.FormatInt(pick(g, numbers...), 10), g.text(), "all", "sub", "never", "1s", "@every 1s", "@at 1") + "\r\n")
	}
	if g.chance(4) {
		name = "long header"
		b.WriteString(strings.Repeat(pick(g, "A: b\r\n", "Nats-Msg-Id: x\r\n", ":\r\n", "A", "\r\n", "Nats-Expected-"), g.limits.ListMax))
	}
	return Operation{Name: name, Bytes: g.publishHeader(nil, g.stream()+"."+strconv.Itoa(g.below(100)), b.String(), "x")}
}

// forged publishes what only servers say, to subjects that only servers use, and has servers answer there.
func (g *Generator) forged() Operation {
	stream, consumer := g.stream(), g.consumer()
	number := func() string { return strconv.FormatInt(pick(g, numbers...), 10) }
	ack := fmt.Sprintf("$JS.ACK.%s.%s.%s.%s.%s.%s.%s", stream, consumer, number(), number(), number(), number(), number())
	subject := pick(g, ack, ack, ack, "$JS.ACK.TENANT.HASH"+strings.TrimPrefix(ack, "$JS.ACK")+".x", "$JS.ACK."+stream+"."+consumer, "$JS.FC."+stream+"."+consumer+".x",
		"_R_.x.1", "_GR_.x.1.y", "$NRG.V.x", "$JSC.SYNC.x", "$JS.EVENT.ADVISORY.API", "$KV."+stream+".k", "$SYS.ACCOUNT.TENANT.CONNECT", stream+".1")
	reply := pick(g, g.inbox(), ack, "$JS.API.STREAM.DELETE."+stream, stream+".1", "$JS.API.DIRECT.GET."+stream, "_R_.x.1")
	payload := pick(g, "", "+ACK", "-NAK", "+WPI", "+TERM", "+NXT", "+NXT 1000000", `+NXT {"batch":-1}`, `-NAK {"delay":-1}`, `-NAK {"delay":9223372036854775807}`,
		"+TERM "+strings.Repeat("x", 1000), "\r\nMSG a 1 1\r\nx\r\n", "\x00\x00\x00\x00\x00\x00\x00\x00", "\r\n-ERR 'x'\r\nPING\r\n")
	return Operation{Name: "forged message", Bytes: g.publish(nil, subject, reply, payload)}
}

// subjects publishes and subscribes to the longest subjects there can be.
func (g *Generator) subjects() Operation {
	size := g.limits.LineBytes - len("SUB  q 1000\r\n")
	long := pick(g, strings.Repeat("x", size), strings.Repeat("a.", size/2-1)+"a", strings.Repeat("*.", size/2-1)+">", g.stream()+"."+strings.Repeat("a", size-3),
		strings.Repeat("a.", 200)+"a", g.stream()+strings.Repeat(".a", 250))
	var b []byte
	for i := range 1 + g.below(10) {
		b = fmt.Appendf(b, "SUB %s%d %d\r\n", long[:len(long)-2], i, 1000+i)
		b = g.publish(b, long[:min(len(long), size-60)], g.inbox(), "x")
		b = fmt.Appendf(b, "UNSUB %d\r\n", 1000+i)
	}
	return Operation{Name: "long subjects", Bytes: b}
}

// subscriptions makes many subscriptions, publishes to them, and ends them.
func (g *Generator) subscriptions() Operation {
	format := pick(g, "SUB many %[2]d\r\n", "SUB many q%[1]d %[2]d\r\n", "SUB many.%[1]d %[2]d\r\n", "SUB many.*.%[1]d %[2]d\r\n", "SUB *.%[1]d.> q %[2]d\r\n", "SUB many q %[2]d\r\n")
	const first = 10_000 // of the numbers of subscriptions
	n := 1 + g.below(g.limits.ListMax)
	var b []byte
	for i := range n {
		b = fmt.Appendf(b, format, i, first+i)
	}
	for range 3 {
		b = g.publish(b, pick(g, "many", "many.1", "many.x.1"), "", "x")
	}
	for i := range n {
		b = fmt.Appendf(b, "UNSUB %d\r\n", first+i)
	}
	return Operation{Name: "many subscriptions", Bytes: b, Deaf: g.chance(4)}
}

// broken generates malformed or borderline protocol input.
func (g *Generator) broken() Operation {
	text := pick(g, "PUB a -1\r\n\r\n", "PUB a 9223372036854775807\r\n", "PUB a 1000000000\r\nx", "HPUB a 10 5\r\n", "HPUB a 0 0\r\n\r\n", "SUB\r\n", "UNSUB 1 -1\r\n",
		"UNSUB 9223372036854775807 9223372036854775807\r\n", "PONG\r\nPONG\r\nPONG\r\n", "INFO {}\r\n", "RMSG $G a 1\r\nx\r\n", "LS+ a\r\n", "\x00\xff\xfe", "\r\n\r\n\r\n",
		"GET / HTTP/1.1\r\n\r\n", "PUB a 1\r\nxyz\r\n", "CONNECT {\"verbose\":true,\"pedantic\":true,\"protocol\":-1}\r\n", "CONNECT {\"user\":\"x\",\"pass\":\"y\"}\r\n",
		"+OK\r\n", "-ERR x\r\n", "MSG a 1 1\r\nx\r\n", "PUB "+strings.Repeat("x", 2*g.limits.LineBytes)+"\r\n", "HPUB a b 12 13\r\nNATS/1.0\r\nxx\r\n")
	return Operation{Name: "broken protocol", Bytes: []byte(text)}
}

// stranger connects with false, incomplete or oversized credentials.
func (g *Generator) stranger() Operation {
	text := pick(g, "", "CONNECT {", "CONNECT {\"user\":\"victim\",\"pass\":\"guess\"}\r\n", "CONNECT {\"user\":\"victim\",\"pass\":\"guess\"}\r\n",
		"CONNECT {\"jwt\":\"e30.e30.AA\",\"sig\":\"AA\",\"nkey\":\"U\"}\r\n", "CONNECT {\"auth_token\":"+quote(g.text())+"}\r\n", "PING\r\n", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc",
		"CONNECT "+strings.Repeat("[", g.limits.LineBytes)+"\r\n", "SUB > 1\r\n", strings.Repeat("x", 2*g.limits.LineBytes))
	return Operation{Name: "stranger", Bytes: []byte(text), Stranger: true, Deaf: g.chance(2)}
}
