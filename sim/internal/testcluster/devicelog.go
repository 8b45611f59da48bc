package testcluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weir/transport/mqttwire"
)

// deviceLog adds the operations of one MQTT connection to the timeline, each with its answer. The loop owns it.
type deviceLog struct {
	l      *conn
	output *mqttwire.Parser
	// requests has the lines that wait for an answer, by packet ID. The CONNECT has 0.
	requests map[uint16]*note
	// deliveries has the topics of the messages that the client has yet to acknowledge, by packet ID.
	deliveries map[uint16]string
}

func newDeviceLog(l *conn, version mqttwire.Version) *deviceLog {
	return &deviceLog{l, mqttwire.NewClientParser(version, mqttwire.Limits{}), map[uint16]*note{}, map[uint16]string{}}
}

// noteInput adds a packet of the client, as it reaches its server.
func (d *deviceLog) noteInput(p *mqttwire.Packet) {
	switch p.Type {
	case mqttwire.CONNECT:
		session := "a persistent session"
		if p.Connect.CleanStart {
			session = "a clean start"
		}
		d.request(0, fmt.Sprintf("connect to %s by MQTT, with %s", name(d.l.server), session))
	case mqttwire.PUBLISH:
		d.l.c.noteBarred(topicToSubject(string(p.Topic)))
		if words := "publish " + d.messageWords(p, "to"); p.QoS > 0 {
			d.request(p.ID, words)
		} else {
			d.add(words, 0)
		}
	case mqttwire.SUBSCRIBE:
		for _, f := range p.Filters {
			d.l.c.noteWanted(d.l, topicToSubject(string(f.Topic)))
		}
		d.request(p.ID, "subscribe to "+filterWords(p))
	case mqttwire.UNSUBSCRIBE:
		d.request(p.ID, "unsubscribe from "+filterWords(p))
	case mqttwire.PUBACK, mqttwire.PUBREC:
		d.add("ack the message on "+cmp.Or(d.deliveries[p.ID], "an earlier connection"), 0)
		delete(d.deliveries, p.ID)
	case mqttwire.DISCONNECT:
		d.add("disconnect", 0)
	}
}

// noteOutput adds the packets of the server, as they reach the client.
func (d *deviceLog) noteOutput(data []byte) {
	for len(data) > 0 {
		packets, used, failure := d.output.Feed(data, nil)
		for i := range packets {
			d.noteReceived(&packets[i])
		}
		if failure != nil {
			d.add("receive a packet that the timeline cannot read: "+failure.Error(), unusual)
			return
		}
		data = data[used:]
	}
}

func (d *deviceLog) noteReceived(p *mqttwire.Packet) {
	switch p.Type {
	case mqttwire.CONNACK:
		if p.SessionPresent {
			d.answer(0, "the session is resumed", p.Reason)
		} else {
			d.answer(0, "the session is new", p.Reason)
		}
	case mqttwire.PUBACK, mqttwire.PUBREC:
		d.answer(p.ID, "acknowledged", p.Reason)
	case mqttwire.SUBACK, mqttwire.UNSUBACK:
		d.answer(p.ID, "ok", p.Reasons...)
	case mqttwire.PUBLISH:
		if words := "receive " + d.messageWords(p, "on"); p.Dup {
			d.add(words, unusual)
		} else {
			d.add(words, 0)
		}
		if p.QoS > 0 {
			d.deliveries[p.ID] = topicWords(p)
		}
	case mqttwire.DISCONNECT:
		d.add(fmt.Sprint("is disconnected by its server: ", p.Reason), unusual)
	}
}

// messageWords describes a PUBLISH, as in `"on" to cmd/lamp at QoS 1, retained`.
func (d *deviceLog) messageWords(p *mqttwire.Packet, preposition string) string {
	words := fmt.Sprintf("%s %s %s at QoS %d", wording{d.l.c.secrets}.value(p.Payload), preposition, topicWords(p), p.QoS)
	if p.Retain {
		words += ", retained"
	}
	if p.Dup {
		words += ", again"
	}
	return words
}

func topicWords(p *mqttwire.Packet) string {
	if alias, ok := p.Properties.Int(mqttwire.TopicAlias); ok && len(p.Topic) == 0 {
		return fmt.Sprint("the topic alias ", alias)
	}
	return string(p.Topic)
}

func filterWords(p *mqttwire.Packet) string {
	var filters []string
	for _, f := range p.Filters {
		if p.Type == mqttwire.SUBSCRIBE {
			filters = append(filters, fmt.Sprintf("%s at QoS %d", f.Topic, f.QoS))
		} else {
			filters = append(filters, string(f.Topic))
		}
	}
	return strings.Join(filters, ", ")
}

func (d *deviceLog) add(text string, relevance int) {
	c := d.l.c
	c.add(&c.timeline, &note{client: d.l.label, text: text, relevance: relevance})
}

func (d *deviceLog) request(id uint16, text string) {
	c := d.l.c
	d.requests[id] = &note{client: d.l.label, text: text, answer: noAnswer, relevance: unusual}
	c.add(&c.timeline, d.requests[id])
}

// answer completes the line of a request with the words, or with the first reason that is a failure.
func (d *deviceLog) answer(id uint16, words string, reasons ...mqttwire.Reason) {
	n := d.requests[id]
	if n == nil {
		return
	}
	delete(d.requests, id)
	failure := slices.IndexFunc(reasons, mqttwire.Reason.Failed)
	if failure >= 0 {
		words = fmt.Sprint("refused: ", reasons[failure])
	}
	d.l.c.noteAnswer(n, words, failure >= 0)
}
