package deployments

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/subject"
)

// This file has what a publish can ask of a stream through its headers, and what the answer of the stream means.

// increment is what each message with the option of that name adds to its counter.
const increment = 3

// outgoing returns a message as its client sends it. The answers come to subjects that begin with the inbox and the id of a message.
func (m *message) outgoing(subject, inbox string) *nats.Msg {
	out := &nats.Msg{Subject: subject, Reply: fmt.Sprint(inbox, ".", m.id), Data: m.payload(), Header: nats.Header{}}
	set := func(name string, value any) { out.Header.Set(name, fmt.Sprint(value)) }
	set(idHeader, m.id)
	if m.has("expect") {
		set("Nats-Expected-Stream", m.text("expect"))
	}
	if m.has("ttl") && !m.scheduled() {
		set("Nats-TTL", m.text("ttl"))
	}

	position, last := m.position(), m.position() == len(m.together)
	switch {
	case m.scheduled():
		set("Nats-Schedule", "@at "+time.Now().Add(m.duration("delay")).UTC().Format(time.RFC3339Nano))
		set("Nats-Schedule-Target", subject)
		out.Subject += pendingToken + strconv.Itoa(m.id)
	case m.has("id"):
		set("Nats-Msg-Id", m.messageID())
	case m.has("rollup"):
		set("Nats-Rollup", m.text("rollup"))
	case m.has("increment"):
		set("Nats-Incr", increment)
		out.Data = nil
	case m.text("batch") == "atomic":
		set("Nats-Batch-Id", m.first().id)
		if set("Nats-Batch-Sequence", position); last {
			set("Nats-Batch-Commit", 1)
		}
	case m.text("batch") == "fast":
		const start, add, commit, messagesPerAck = 0, 1, 2, 10
		operation := add
		if last {
			operation = commit
		} else if position == 1 {
			operation = start
		}
		out.Reply = fmt.Sprintf("%s.%d.%d.fail.%d.%d.$FI", inbox, m.first().id, messagesPerAck, position, operation)
	}
	return out
}

// position counts the messages of a step from 1.
func (m *message) position() int { return m.id - m.first().id + 1 }

// messageID is the Nats-Msg-Id. With id=position, different publishers use the same ids, as they do with order numbers. With id=retried, each
// message has an id of its own, and is sent twice.
func (m *message) messageID() string {
	if m.text("id") == "position" {
		return fmt.Sprint("position-", m.position())
	}
	return strconv.Itoa(m.id)
}

// copies is how often a NATS client sends the message at once.
func (m *message) copies() int {
	if m.text("id") == "retried" {
		return 2
	}
	return 1
}

// noteAnswer records what a stream has answered. to is the answer's subject without the inbox. The caller holds run.mu.
func (l *ledger) noteAnswer(to string, data []byte) {
	var ack struct {
		Stream    string
		Duplicate bool
		Count     int
		Error     *struct{ Description string }
	}
	if json.Unmarshal(data, &ack) != nil {
		return // it is the status "no responders", or only lets a batch go on
	}
	token, _, _ := strings.Cut(to, ".")
	id, _ := strconv.Atoi(token)
	switch m := l.messages[id]; {
	case ack.Error != nil:
		m.refusal = ack.Error.Description
	case ack.Duplicate:
		m.duplicateIn[ack.Stream] = true
	case m.has("batch"):
		for _, member := range m.together[:ack.Count] {
			member.ackedBy[ack.Stream] = true
		}
	default:
		m.ackedBy[ack.Stream] = true
	}
}

// understands reports whether a stream offers all that the headers of a publish ask for.
func (l *ledger) understands(s *stream, m *message) bool {
	config := s.config()
	switch {
	case m.fromMQTT():
		return true
	case m.scheduled() || (m.has("ttl") && !config.has("allow_msg_ttl")) || m.has("increment") != config.has("allow_msg_counter"):
		return false
	case m.has("rollup"):
		// A rollup needs the right to purge, which neither an import nor the allow list of a link gives.
		return config.has("allow_rollup_hdrs") && m.account() == s.account() && !l.narrow(m.site, s.site)
	case m.text("batch") == "atomic":
		return config.has("allow_atomic")
	case m.text("batch") == "fast":
		return config.has("allow_batched") && m.account() == s.account()
	}
	return true
}

// rollupRefused reports whether a rollup of a whole stream has been refused to a sender who lacks the right to it. The refusal covers the
// whole message, so the subscribers at a place miss it too.
func (l *ledger) rollupRefused(m *message, at client) bool {
	if m.text("rollup") != "all" || !strings.HasPrefix(m.refusal, "Permissions Violation") {
		return false
	}
	// A user under check_reads can purge only keys, and no whole stream.
	if !l.always(m.user, func(p permissions) bool { return !p.checked() }) {
		return true
	}
	// The account B imports b.> and no purge. That suffices for a stream without other subjects, but not for crossing a link.
	beyondImport := slices.ContainsFunc(l.streams, func(s *stream) bool {
		captures := s.account() == "A" && matchesAny(m.subject, s.config().list("subjects"))
		return captures && (s.site != m.site || (s.rollsUp() && !s.capturesOnly("b.>")))
	})
	crossesLink := slices.ContainsFunc(l.receivers, func(r *receiver) bool {
		return r.stream == nil && r.site != m.site && subject.Matches(m.subject, r.pattern())
	})
	return m.account() == "B" && at.account() == "A" && (beyondImport || crossesLink)
}

// losesRollup reports whether a stream gets a rollup of all its subjects as an ordinary message. That happens behind the import of a
// stream, unless the import and the sender's permissions cover all those subjects.
func (l *ledger) losesRollup(s *stream, m *message) bool {
	if m.text("rollup") != "all" || m.account() != "A" || s.account() != "B" {
		return false
	}
	imported := strings.TrimPrefix(l.story.find("account", "A").text("import.prefix")+".a.>", ".")
	// The sender of a message from a leaf node is the hub's user for that site.
	sender, denyRule := m.user, "publish.deny"
	if m.site != s.site {
		sender, denyRule = m.site, "link.publish.deny"
	}
	writesAll := l.always(sender, func(p permissions) bool { return !overlapsAny("a.>", p.list(denyRule)) })
	return !s.capturesOnly(imported) || !writesAll
}

// capturesOnly reports whether a filter covers all subjects of a stream.
func (s *stream) capturesOnly(filter string) bool {
	return !slices.ContainsFunc(s.config().list("subjects"), func(own string) bool { return !subject.Subset(own, filter) })
}

// rollsUp reports whether a stream may carry out rollups. Schedules and delete markers need them, and a mirror follows its origin.
func (s *stream) rollsUp() bool {
	return s.ever("allow_rollup_hdrs", "allow_msg_schedules", "subject_delete_marker_ttl", "mirror")
}

// twins returns the other messages that have been sent with the id of a message.
func (l *ledger) twins(m *message) []*message {
	if m.text("id") != "position" {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(l.messages), func(other *message) bool {
		return other == m || other.sent.IsZero() || other.messageID() != m.messageID()
	})
}
