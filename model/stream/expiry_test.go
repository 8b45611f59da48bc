package stream

import (
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
)

// expiring returns a machine with TTLs and delete markers. Its clock is in seconds.
func expiring(t *testing.T, first uint64) (m *Machine, apply func(second int64, c command.Command)) {
	t.Helper()
	config := unlimited()
	config.Name, config.Subjects, config.AllowMsgTTL, config.AllowRollup = "S", []string{"S.>"}, true, true
	config.SubjectDeleteMarkerTTL, config.FirstSeq = 2*time.Second, first
	m = New(Options{Account: "A", Name: "S", Config: &config, Incarnation: 3})
	return m, func(second int64, c command.Command) {
		t.Helper()
		var out effect.List
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, second*int64(time.Second), 0), &c), &out)
		for _, e := range out.Effects {
			if e.Kind == effect.Result && e.Err != nil {
				t.Fatal(e.Err)
			}
		}
	}
}

// TestMessageEndsWithoutASequenceForItsMarker expires a message at SeqMax. It must be removed, or Ticks would repeat forever.
func TestMessageEndsWithoutASequenceForItsMarker(t *testing.T) {
	m, apply := expiring(t, SeqMax-1)
	publish := func(subject string) command.Command {
		return command.Command{Kind: command.Publish, Subject: []byte(subject), Header: header.Append(nil, header.TTL, "3")}
	}
	apply(1, publish("S.a"))
	apply(1, publish("S.b"))
	if m.State().LastSeq != SeqMax || m.Deadline() != int64(4*time.Second) {
		t.Fatalf("the stream ends at %d, deadline %v", m.State().LastSeq, time.Duration(m.Deadline()))
	}
	apply(4, command.Command{Kind: command.Tick})
	if m.State().Msgs != 0 || m.Deadline() != 0 {
		t.Fatalf("%d messages are left, deadline %v", m.State().Msgs, time.Duration(m.Deadline()))
	}
}

// TestSubjectGoesOnWithOlderMessages expires the newest message of a subject. An older one without a TTL stays, so there is no marker.
func TestSubjectGoesOnWithOlderMessages(t *testing.T) {
	m, apply := expiring(t, 1)
	apply(1, command.Command{Kind: command.Publish, Subject: []byte("S.a")})
	apply(1, command.Command{Kind: command.Publish, Subject: []byte("S.a"), Header: header.Append(nil, header.TTL, "3")})
	apply(4, command.Command{Kind: command.Tick})
	if s := m.State(); s.Msgs != 1 || s.FirstSeq != 1 || s.LastSeq != 2 {
		t.Fatalf("%d messages from %d to %d", s.Msgs, s.FirstSeq, s.LastSeq)
	}
}
