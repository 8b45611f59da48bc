package hostile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// originAPI is the API prefix of an external origin that the client impersonates.
const originAPI = "_INBOX.hostile.api"

// uploadPrefix begins the subjects to which archives are sent.
const uploadPrefix = "$JS.SNAPSHOT.RESTORE."

// answersMax bounds the messages that one operation answers.
const answersMax = 40

// Dialogue draws an operation that answers what the server has sent since the last one, and then provokes more. It reaches what a client
// that does not listen cannot: it uploads archives, acknowledges real deliveries, and plays the origin of mirrors and sources.
func (g *Generator) Dialogue(received []byte) Operation {
	var b []byte
	messages := parseMessages(received)
	for _, m := range messages[:min(len(messages), answersMax)] {
		b = g.answer(b, m)
	}
	if bytes.Contains(b, []byte(uploadPrefix)) {
		return Operation{Name: "upload an archive", Bytes: b} // the stream is not there yet
	}
	if g.topic == "" || g.chance(8) {
		g.topic = g.featureStream()
	}
	stream := g.topic
	request := func(words, body string) { b = g.publish(b, "$JS.API."+words, g.inbox(), body) }
	consumer := stream + "." + g.featureConsumer()
	kind := g.below(14)
	if bytes.Contains(received, []byte("stream not found")) {
		kind = 1
	}
	switch kind {
	case 0:
		request("STREAM.UPDATE."+stream, g.featureConfig(stream))
	case 1:
		request("STREAM.DELETE."+stream, "")
		request("STREAM.RESTORE."+stream, object(`"config":`+g.featureConfig(stream)))
		return Operation{Name: "restore a stream", Bytes: b}
	case 2, 3:
		if g.chance(2) {
			request("CONSUMER.DELETE."+consumer, "")
		}
		request("CONSUMER.CREATE."+consumer, object(`"stream_name":`+quote(stream), `"config":`+g.consumerConfig(stream)))
	case 4:
		request("CONSUMER.RESET."+consumer, fmt.Sprintf(`{"seq":%d}`, g.sequence()))
	case 5:
		words := pick(g, "STREAM.PURGE.", "STREAM.MSG.DELETE.", "STREAM.MSG.GET.", "DIRECT.GET.")
		request(words+stream, fmt.Sprintf(`{"seq":%d}`, g.sequence()))
	case 6:
		request(pick(g, "CONSUMER.PAUSE.", "CONSUMER.UNPIN.")+consumer, pick(g, "", `{"group":"g"}`, `{"pause_until":`+quote(pick(g, times...))+`}`))
		request("STREAM.SNAPSHOT."+stream, object(`"deliver_subject":`+quote(g.inbox())))
	case 7, 8:
		b = g.featureMessages(b, stream)
	default:
		for range g.below(4) {
			b = g.publish(b, g.featureSubject(stream), "", "x")
		}
	}
	for range g.below(4) {
		b = g.pull(b, stream, g.inbox())
	}
	return Operation{Name: "dialogue", Bytes: b}
}

// message is what the server has sent to a subscription.
type message struct {
	subject, reply string
	payload        []byte
}

// parseMessages returns the messages in the output of a server.
func parseMessages(text []byte) (all []message) {
	for len(text) > 0 {
		var line []byte
		line, text, _ = bytes.Cut(text, []byte("\r\n"))
		words := strings.Fields(string(line))
		if len(words) < 4 || words[0] != "MSG" && words[0] != "HMSG" {
			continue
		}
		sizes, headerBytes := 1, 0
		if words[0] == "HMSG" {
			sizes = 2
			headerBytes, _ = strconv.Atoi(words[len(words)-2])
		}
		size, _ := strconv.Atoi(words[len(words)-1])
		if size > len(text) || headerBytes > size {
			break
		}
		m := message{subject: words[1], payload: text[headerBytes:size]}
		if len(words) > 3+sizes {
			m.reply = words[3]
		}
		all, text = append(all, m), text[size:]
	}
	return all
}

// answer appends the reaction to a message.
func (g *Generator) answer(b []byte, m message) []byte {
	var body struct {
		Upload string `json:"deliver_subject"`
		Config struct {
			Deliver string `json:"deliver_subject"`
		} `json:"config"`
	}
	_ = json.Unmarshal(m.payload, &body) // most messages are something else
	switch {
	case strings.HasPrefix(body.Upload, uploadPrefix):
		stream := strings.Split(body.Upload, ".")[3]
		return g.publish(g.publish(b, body.Upload, g.inbox(), string(g.archive(stream))), body.Upload, g.inbox(), "")
	case strings.HasPrefix(m.subject, originAPI) && m.reply != "":
		b = g.publishHeader(b, m.reply, pick(g, "", "Nats-Stream-Identity: aaaaaaaa\r\n", "Nats-Stream-Identity: bbbbbbbb\r\n"), pick(g, "{}", "{}", "",
			`{"config":{"ack_policy":"flow_control","sourcing":true},"num_pending":18446744073709551615}`, `{"error":{"err_code":10025}}`))
		if to := body.Config.Deliver; to != "" {
			// Clients cannot forge the reply subject of a delivery, but they can have real ones sent anywhere.
			b = g.pull(b, g.featureStream(), to)
		}
		return b
	case strings.HasPrefix(m.reply, "$JS.ACK."):
		ack := pick(g, "+ACK", "-NAK", "-NAK", "+TERM", "+WPI", "+NXT", `-NAK {"delay":1}`, `-NAK {"delay":9223372036854775807}`)
		for range g.below(3) {
			b = g.publish(b, m.reply, pick(g, "", g.inbox()), ack)
		}
		return b
	case m.reply != "": // flow control, or a chunk of a backup
		return g.publishHeader(b, m.reply, fmt.Sprintf("Nats-Last-Consumer: %d\r\nNats-Last-Stream: %d\r\n", g.sequence(), g.sequence()), "")
	}
	return b
}

func (g *Generator) featureConsumer() string { return pick(g, "c0", "c1") }

// sequence draws a sequence: mostly one that a short stream has.
func (g *Generator) sequence() uint64 {
	if g.chance(6) {
		return pick[uint64](g, 1<<32, 1<<62-2, 1<<62-1, 1<<62, 1<<63, 1<<64-2, 1<<64-1)
	}
	return uint64(g.below(10))
}

// pull appends a pull request.
func (g *Generator) pull(b []byte, stream, reply string) []byte {
	body := object(pick(g, "", `"batch":3`, `"batch":9223372036854775807`), `"group":"g"`,
		pick(g, "", "", `"no_wait":true`, `"expires":1000000000,"idle_heartbeat":400000000`, `"expires":9223372036854775807`),
		pick(g, "", "", "", `"max_bytes":300`, `"max_bytes":9223372036854775807`, `"min_pending":2`, `"priority":3`, `"id":"x"`))
	return g.publish(b, "$JS.API.CONSUMER.MSG.NEXT."+stream+"."+g.featureConsumer(), reply, body)
}

// consumerConfig draws a valid combination of the optional features of consumers, without a name.
func (g *Generator) consumerConfig(stream string) string {
	const forever = "9223372036854775807"
	filter := `"filter_subject":"` + stream + pick(g, ".a", ".b", ".*", ".*.b") + `"`
	fields := []string{filter, `"inactive_threshold":` + pick(g, forever, forever, "5000000000"), pick(g, "", "", "", `"deliver_policy":"last"`,
		`"deliver_policy":"last_per_subject"`, `"deliver_policy":"last_per_subject"`, fmt.Sprintf(`"deliver_policy":"by_start_sequence","opt_start_seq":%d`, g.sequence()),
		`"deliver_policy":"by_start_time","opt_start_time":`+quote(pick(g, times...)))}
	push := `"deliver_subject":` + quote(pick(g, g.inbox(), g.inbox(), g.featureStream()+".a"))
	switch g.below(6) {
	case 0:
		return object(append(fields, push, `"ack_policy":"flow_control","max_ack_pending":2`, pick(g, "", `"sourcing":true`))...)
	case 1:
		return object(append(fields, `"ack_policy":"none"`, pick(g, "", push, push+`,"rate_limit_bps":1`, `"headers_only":true`))...)
	}
	for range g.below(5) {
		fields = append(fields, pick(g, `"max_deliver":1`, `"max_deliver":2`, `"max_ack_pending":2`, `"ack_wait":1000000000`, `"ack_wait":`+forever,
			`"backoff":[0,`+forever+`]`, `"headers_only":true`, `"replay_policy":"original"`, `"sample_freq":"100"`, `"ack_policy":"all"`,
			`"priority_groups":["g"],"priority_policy":`+quote(pick(g, "overflow", "pinned_client", "prioritized")),
			`"metadata":{"weir.order_per_subject":"true"}`, `"metadata":{"weir.order_per_subject":"true"}`,
			`"filter_subject":"`+stream+`.a","max_deliver":2,"metadata":{"weir.dead_letter_subject":"`+stream+`.b"}`,
			`"filter_subject":"`+stream+`.b","metadata":{"weir.dead_letter_subject":"`+stream+`.c"}`))
	}
	return object(append([]string{`"ack_policy":"explicit"`}, fields...)...)
}
