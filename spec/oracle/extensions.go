package oracle

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"weir/model/jsapi"
	"weir/model/rules"
)

// The reasons for which a pending message waits for its dead letter.
const (
	failedMaxDeliver = "max_deliver"
	failedTerminated = "terminated"
)

func (c *Consumer) deadLetterSubject() string { return c.Config.Metadata["weir.dead_letter_subject"] }

// timedOutFinally reports whether a message needs a dead letter because its last delivery has timed out.
func (c *Consumer) timedOutFinally(p *Pending, now int64) bool {
	return c.deadLetterSubject() != "" && !p.Queued && p.Due <= now && c.spent(p)
}

// blocked reports whether the consumer orders per subject and an older message of the same subject may still be delivered.
func (c *Consumer) blocked(seq uint64) bool {
	return c.Config.Metadata["weir.order_per_subject"] == "true" && slices.ContainsFunc(c.Pending, func(p Pending) bool {
		return p.Seq < seq && p.Failed == "" && c.stream.at(p.Seq).Subject == c.stream.at(seq).Subject
	})
}

// inFlight counts the pending messages, except those that only wait for their dead letters.
func (c *Consumer) inFlight() (n int) {
	for _, p := range c.Pending {
		if p.Failed == "" {
			n++
		}
	}
	return n
}

// Term ends the delivery of a message like Ack, unless the message is to get a dead letter first.
func (c *Consumer) Term(seq uint64, reason string) (answered bool) {
	p := c.find(seq)
	if p == nil && c.deadLetterSubject() != "" && slices.Contains(c.exhausted, seq) {
		return true // it has no dead letter, so the stream keeps it
	}
	if p == nil || c.deadLetterSubject() == "" {
		return c.Ack(seq)
	}
	if p.Failed == "" {
		p.Queued, p.Failed = true, failedTerminated
		if c.stream.Version.Has(rules.DeadLettersExplain) {
			p.TermReason = firstKiB(reason)
		}
	}
	return true
}

// firstKiB returns the first 1,024 bytes of a text, without the start of a character that goes on behind them.
func firstKiB(text string) string {
	for _, end := range []int{1024, 1023, 1022} {
		if end >= len(text) || utf8.RuneStart(text[end]) {
			return text[:min(end, len(text))]
		}
	}
	return text[:1021]
}

// giveUp ends a message that is not delivered again. Without a dead letter the stream keeps it.
func (c *Consumer) giveUp(p Pending, stored bool) {
	if p.Failed != failedTerminated {
		c.Exceeded = append(c.Exceeded, p.Seq)
	}
	c.finish(p.Seq)
	if stored {
		c.acked(p.Seq)
	} else {
		c.exhausted = append(c.exhausted, p.Seq)
	}
}

// DeadLetter gives up a message that has failed and stores its copy, if the stream takes it. It reports whether it did store it.
func (c *Consumer) DeadLetter(now int64, seq uint64) (stored bool) {
	s, p := c.stream, c.find(seq)
	if p != nil && c.timedOutFinally(p, now) {
		c.again(seq, p.Due)
	}
	if p == nil || p.Failed == "" {
		return false
	}
	original := s.at(seq)
	header := "NATS/1.0\r\n"
	for _, field := range [][2]any{
		{"Subject", original.Subject}, {"Sequence", seq}, {"Consumer", c.Name}, {"Deliveries", p.Deliveries}, {"Reason", p.Failed},
	} {
		header += fmt.Sprintf("Weir-Dead-Letter-%v: %v\r\n", field[0], field[1])
	}
	for _, field := range [][2]string{{"Msg-Id", parseFields(original.Header)["Nats-Msg-Id"]}, {"Term-Reason", p.TermReason}} {
		if field[1] != "" && s.Version.Has(rules.DeadLettersExplain) {
			header += fmt.Sprintf("Weir-Dead-Letter-%v: %v\r\n", field[0], strings.NewReplacer("\r", " ", "\n", " ").Replace(field[1]))
		}
	}
	for _, line := range strings.Split(original.Header, "\r\n")[1:] {
		if line != "" && !strings.HasPrefix(line, "Nats-") && !strings.HasPrefix(line, "Weir-Dead-Letter-") {
			header += line + "\r\n"
		}
	}
	m := Message{Seq: s.next(), Time: now, Subject: c.deadLetterSubject(), Header: header + "\r\n", Payload: original.Payload}
	fields := parseFields(m.Header)
	stored = s.checkCopy(m, fields) == nil && (s.Config.Retention != jsapi.InterestRetention || s.wanted(m)) && !s.pushesOutDeadLetter(m)
	c.giveUp(*p, stored)
	if stored {
		s.keep(m, fields)
	}
	return stored
}

// pushesOutDeadLetter reports whether a queue has as many messages on the subject of a dead letter as max_msgs_per_subject allows.
func (s *Stream) pushesOutDeadLetter(letter Message) bool {
	others := int64(0)
	for _, m := range s.Messages {
		if m.Subject == letter.Subject {
			others++
		}
	}
	full := s.Config.MaxMsgsPerSubject > 0 && others >= s.Config.MaxMsgsPerSubject
	return full && s.Config.Retention != jsapi.LimitsRetention && s.Version.Has(rules.DeadLettersKeepEachOther)
}
