package stream

import (
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/stream/internal/admit"
	"weir/model/stream/internal/section"
)

// MQTTPrefix precedes the subject of a message that is stored for MQTT sessions.
const MQTTPrefix = "$MQTT.weir."

// MQTT returns the read-only MQTT sessions that the stream holds, or nil if no command.MQTT has been applied to it.
func (m *Machine) MQTT() *mqtt.Table { return m.sessions }

// sessionTable returns the MQTT sessions, which begin with their first use.
func (m *Machine) sessionTable() *mqtt.Table {
	if m.sessions == nil {
		m.sessions = mqtt.New(&sessionStore{machine: m})
	}
	return m.sessions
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

func (s *sessionStore) Emit(kind effect.Kind) *effect.Effect { return s.machine.entry.Emit(kind) }

// Writable is false if an operator has given the stream a configuration under which it takes only certain messages.
func (s *sessionStore) Writable() bool {
	c := s.machine.config
	return !c.Sealed && c.Mirror == nil && !c.AllowMsgCounter && !c.Restoring() && s.machine.index.Last() < SeqMax
}

func (s *sessionStore) HasRoom(m *mqtt.Message) bool {
	if s.machine.config.Discard != jsapi.DiscardNew {
		return true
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
	s.machine.writer.store(&p)
	return s.machine.index.Last()
}

func (s *sessionStore) Size(seq uint64) (int, bool) {
	meta, stored := s.machine.Get(seq)
	return meta.Size, stored
}

func (s *sessionStore) Remove(seq uint64) {
	if !s.machine.config.Sealed {
		s.machine.remover.Discard(seq)
	}
}

func (s *sessionStore) Changed(number uint64) { s.machine.dirty.Add(section.MQTT | number) }
