package stream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/rules"
	"weir/model/schedule"
)

// scheduling is a machine with schedules, whose clock is in seconds. It keeps the headers that a leader would read.
type scheduling struct {
	*Machine
	t       *testing.T
	now     int64
	headers map[uint64][]byte
}

func newScheduling(t *testing.T) *scheduling {
	config := unlimited()
	config.Name, config.Subjects, config.AllowMsgSchedules, config.AllowRollup = "S", []string{"S.>"}, true, true
	m := New(Options{Account: "A", Name: "S", Config: &config, Incarnation: 3})
	return &scheduling{Machine: m, t: t, headers: map[uint64][]byte{}}
}

func (s *scheduling) apply(c command.Command) *effect.Effect {
	s.t.Helper()
	var out effect.List
	entry := command.Append(command.AppendHeader(nil, s.now*int64(time.Second), 0), &c)
	s.Apply(s.Applied()+1, entry, &out)
	var result *effect.Effect
	for i := range out.Effects {
		switch e := &out.Effects[i]; e.Kind {
		case effect.Store:
			s.headers[e.Seq] = e.Header
		case effect.Result:
			result = e
		}
	}
	if restored := copyOf(s.t, s.Machine); restored.ScheduleDeadline() != s.ScheduleDeadline() {
		s.t.Fatalf("restored with deadline %d, want %d", restored.ScheduleDeadline(), s.ScheduleDeadline())
	}
	return result
}

func (s *scheduling) publish(subject string, fields ...string) *effect.Effect {
	s.t.Helper()
	hdr := []byte("NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n")
	if len(fields) == 0 {
		hdr = nil
	}
	return s.apply(command.Command{Kind: command.Publish, Subject: []byte(subject), Header: hdr})
}

// fire returns what a leader proposes for the schedules that are due.
func (s *scheduling) fire() (commands []command.Command) {
	now := s.now * int64(time.Second)
	for _, due := range s.DueSchedules(now, 10) {
		hdr := s.headers[due.Seq]
		d := schedule.Due{Subject: due.Subject, Header: hdr, At: due.Due, Now: now}
		target, hdr, _ := d.Message(hdr)
		commands = append(commands, command.Command{Kind: command.Fire, StreamSeq: due.Seq, Due: due.Due, Subject: target, Header: hdr})
	}
	return commands
}

func (s *scheduling) want(messages string, deadline int64) {
	s.t.Helper()
	var got []string
	counts, _ := s.SubjectCounts(">", 0, 100)
	for _, c := range counts {
		got = append(got, fmt.Sprint(strings.TrimPrefix(c.Subject, "S."), c.Msgs))
	}
	if text := strings.Join(got, " "); text != messages || s.ScheduleDeadline() != deadline*int64(time.Second) {
		s.t.Fatalf("%q, next at %v; want %q and %d s", text, time.Duration(s.ScheduleDeadline()), messages, deadline)
	}
}

// TestScheduleFiresOncePerDueTime proposes what is due twice, as two leaders might.
func TestScheduleFiresOncePerDueTime(t *testing.T) {
	s := newScheduling(t)
	s.publish("S.a", "Nats-Schedule: @every 10s", "Nats-Schedule-Target: S.to")
	s.publish("S.b", "Nats-Schedule: @at 1970-01-01T00:00:05Z", "Nats-Schedule-Target: S.to")
	s.want("a1 b1", 5)
	s.now = 9
	first := s.fire()
	for range 2 {
		for _, c := range first {
			s.apply(c)
		}
		s.want("a1 to1", 10)
	}
	s.now = 35 // two times are missed
	first = s.fire()
	for range 2 {
		for _, c := range first {
			s.apply(c)
		}
		s.want("a1 to2", 45)
	}
	early := first[0]
	early.Due = int64(45 * time.Second)
	if s.apply(early).Err == nil {
		t.Fatal("a schedule fires before its time")
	}
}

// TestScheduleEndsWithItsMessage covers every way to cancel a schedule.
func TestScheduleEndsWithItsMessage(t *testing.T) {
	s := newScheduling(t)
	start := func(subject string) uint64 {
		return s.publish(subject, "Nats-Schedule: @every 10s", "Nats-Schedule-Target: S.to").Seq
	}
	seq := start("S.a")
	s.want("a1", 10)
	s.apply(command.DeleteMsgArgs{Seq: seq}.Command())
	s.want("", 0)
	start("S.a")
	s.publish("S.a") // an ordinary message
	s.want("a2", 0)
	s.apply(command.PurgeArgs{}.Command())
	start("S.a")
	s.now = 3
	start("S.a") // another schedule takes its place
	s.want("a1", 13)
	if s.publish("S.to", "Nats-Schedule-Next: purge", "Nats-Scheduler: S.a").Err != nil {
		t.Fatal("a client can not end a schedule")
	}
	s.want("to1", 0)
	start("S.a")
	s.apply(command.PurgeArgs{}.Command())
	s.want("", 0)
}

// TestCopyWithoutRoomIsLeftOut fires a schedule whose copy is larger than the stream permits.
func TestCopyWithoutRoomIsLeftOut(t *testing.T) {
	s := newScheduling(t)
	s.publish("S.a", "Nats-Schedule: @every 10s", "Nats-Schedule-Target: S.to")
	s.publish("S.b", "Nats-Schedule: @at 1970-01-01T00:00:05Z", "Nats-Schedule-Target: S.to")
	s.now = 10
	for _, c := range s.fire() {
		c.Header = header.Append(c.Header, "Large", strings.Repeat("x", header.MaxBytes))
		if s.apply(c).Err == nil {
			t.Fatal("a header that is too large is stored")
		}
	}
	s.want("a1 b1", 20)
}

// TestScheduleLeavesTheMessageOfAnother has the schedule a publish on the subject of the schedule b, which fires later.
func TestScheduleLeavesTheMessageOfAnother(t *testing.T) {
	for version, want := range map[rules.Version]string{rules.V13: "to1", rules.Latest: "b1 to1"} { // order-free: each by itself
		s := newScheduling(t)
		s.apply(command.RaiseVersionArgs{To: version}.Command())
		s.publish("S.a", "Nats-Schedule: @at 1970-01-01T00:00:02Z", "Nats-Schedule-Target: S.b")
		s.publish("S.b", "Nats-Schedule: @at 1970-01-01T00:00:05Z", "Nats-Schedule-Target: S.to")
		s.now = 2
		s.apply(s.fire()[0])
		s.want("b2", 5)
		s.now = 5
		s.apply(s.fire()[0])
		s.want(want, 0)
	}
}

// Vancouver has stayed at UTC-7 since 2026. Entries of older versions still replay with the winter time that their release knew.
func TestLeaderNamesTheFirstLocalTime(t *testing.T) {
	midnight := time.Date(2027, 1, 8, 0, 0, 0, 0, time.UTC).Unix()
	fields := []string{"Nats-Schedule: 0 0 9 * * *", "Nats-Schedule-Time-Zone: America/Vancouver", "Nats-Schedule-Target: S.to"}
	s := newScheduling(t)
	s.now = midnight
	s.apply(command.RaiseVersionArgs{To: rules.Version(rules.LeaderKnowsLocalTime) - 1}.Command())
	s.publish("S.a", fields...)
	s.want("a1", midnight+17*3600)

	s.apply(command.RaiseVersionArgs{To: rules.Version(rules.LeaderKnowsLocalTime)}.Command())
	s.publish("S.a", fields...)
	due := s.DueSchedules(s.now*int64(time.Second), 10)
	if len(due) != 1 {
		t.Fatalf("the leader is asked about %v", due)
	}
	review := schedule.Due{Header: s.headers[due[0].Seq], At: due[0].Due, Now: s.now * int64(time.Second)}
	hdr, _ := review.Review()
	s.apply(command.Command{Kind: command.Fire, StreamSeq: due[0].Seq, Due: due[0].Due, Header: hdr})
	s.want("a1", midnight+16*3600)
}
