package stream

import (
	"strings"

	"weir/model/cost"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/marks"
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/model/stream/internal/admit"
	"weir/model/stream/internal/section"
	"weir/spec/buggify"
)

// MQTTPrefix precedes the subject of a message that is stored for MQTT sessions.
const MQTTPrefix = "$MQTT.weir."

// MQTT returns the read-only MQTT sessions that the stream holds, or nil if no command.MQTT has been applied to it.
func (m *Machine) MQTT() *mqtt.Table { return m.sessions }

// LastSeq returns the sequence of the last message that was stored.
func (m *Machine) LastSeq() uint64 { return m.index.Last() }

// sessionTable returns the MQTT sessions, which begin with their first use.
func (m *Machine) sessionTable() *mqtt.Table {
	if m.sessions == nil {
		m.sessions = mqtt.New(&sessionStore{machine: m})
	}
	return m.sessions
}

// sessionsRun reports whether there are sessions whose timers run. Those of a restore wait until all are there.
func (m *Machine) sessionsRun() bool {
	return m.sessions != nil && !(m.config.Restoring() && m.version.Has(rules.MQTTControls))
}

// controlSessions applies an MQTTControl command.
func (m *Machine) controlSessions(control []byte) {
	if !m.version.Has(rules.MQTTControls) { // a full disk has dropped the raise that was proposed before it
		m.entry.Reject(jsapi.CodeClusterNotAvail.Err())
		return
	}

	removed, work, ok := m.sessionTable().Control(control)
	m.chargeSessions(work)
	if !ok {
		m.entry.Reject(jsapi.CodeStreamGeneralError.With("the MQTT sessions are malformed, or exceed a bound"))
		return
	}
	m.entry.Result().Count = uint64(removed)
}

// chargeSessions counts the work of the MQTT sessions, so that a replica does not apply many costly entries in one step.
func (m *Machine) chargeSessions(work cost.Work) { m.entry.Out.Commands += int(work / cost.Command) }

// sessionStore is the machine as an mqtt.Stream.
type sessionStore struct {
	machine *Machine
	// subjects holds stored subjects. Effects refer to them, so it is only ever appended to.
	subjects []byte
	// asked is scratch space for HasRoom.
	asked []byte
}

func (s *sessionStore) Now() int64 { return s.machine.clock }

func (s *sessionStore) Rules() rules.Version { return s.machine.version }

// Buggify implements mqtt.Stream.
func (s *sessionStore) Buggify() *buggify.Replicated { return s.machine.Buggify() }

// Scaled implements mqtt.Stream.
func (s *sessionStore) Scaled(bound int) int { return s.machine.Scale().Of(bound) }

func (s *sessionStore) Emit(kind effect.Kind) *effect.Effect { return s.machine.entry.Emit(kind) }

// Writable is false if an operator has given the stream a configuration under which it takes only certain messages.
func (s *sessionStore) Writable() bool {
	c := s.machine.config
	return !c.Sealed && c.Mirror == nil && !c.AllowMsgCounter && !c.Restoring() && s.machine.index.Last() < SeqMax
}

func (s *sessionStore) HasRoom(m *mqtt.Message) bool {
	if c := s.machine.config; c.Discard != jsapi.DiscardNew {
		if c.MaxBytes <= 0 || !s.Rules().Has(rules.MQTTControls) {
			return true
		}
		// The oldest messages are the retained ones. It is for the leader to make room, at the cost of absent sessions.
		return s.machine.Bytes()+s.machine.Size(len(MQTTPrefix)+len(m.Subject), len(m.Header), len(m.Payload)) <= uint64(c.MaxBytes)
	}
	s.asked = append(append(s.asked[:0], MQTTPrefix...), m.Subject...)
	return s.machine.writer.checker.HasRoom(&admit.Message{Subject: s.asked, Header: m.Header, Payload: m.Payload})
}

// Store takes the header as opaque: fields such as Nats-Msg-Id or Nats-Rollup are meant for the streams that capture the topic.
func (s *sessionStore) Store(m *mqtt.Message) uint64 {
	const arenaBytes = 4096
	if size := len(MQTTPrefix) + len(m.Subject); size > cap(s.subjects)-len(s.subjects) {
		s.subjects = make([]byte, 0, max(size, arenaBytes))
	}
	start := len(s.subjects)
	s.subjects = append(append(s.subjects, MQTTPrefix...), m.Subject...)
	end := len(s.subjects)
	p := admit.Message{Subject: s.subjects[start:end:end], Header: m.Header, Payload: m.Payload, Now: s.Now(), Rules: s.machine.entry.Rules, Silent: true}

	w, seq := &s.machine.writer, s.machine.index.Last()+1
	subjectID := w.append(&p, seq, w.stamp(w.entry.Time))

	limits := w.config
	if limits.MaxBytes > 0 && s.machine.Bytes() > uint64(limits.MaxBytes) {
		limits = w.remover.SparingSessions(limits)
	}
	w.remover.EnforceLimits(subjectID, limits)
	return seq
}

func (s *sessionStore) Size(seq uint64) (int, bool) {
	meta, stored := s.machine.Get(seq)
	return meta.Size, stored
}

func (s *sessionStore) Bytes() int64 { return int64(s.machine.Bytes()) }

func (s *sessionStore) Footprint(seq uint64) int {
	meta, stored := s.machine.Get(seq)
	if !stored {
		return 0
	}
	return int(s.machine.Size(len(meta.Subject), 0, meta.Size))
}

func (s *sessionStore) Subject(seq uint64) string {
	meta, stored := s.machine.Get(seq)
	if to, ours := strings.CutPrefix(meta.Subject, MQTTPrefix); stored && ours {
		return to
	}
	return ""
}

func (s *sessionStore) Remove(seq uint64) {
	if !s.machine.config.Sealed {
		s.machine.remover.Discard(seq)
	}
}

func (s *sessionStore) AdvanceMark(p marks.Position) bool {
	if s.machine.crossings.passed(p) {
		return false
	}
	s.machine.crossings.advance(p)
	return true
}

func (s *sessionStore) Changed(number uint64) { s.machine.dirty.Add(section.MQTT | number) }
