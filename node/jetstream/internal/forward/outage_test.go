package forward

import (
	"bytes"
	"testing"

	"weir/spec/ident"
)

// stranded is a server whose streams are all down. It counts what becomes of the requests of its clients.
type stranded struct {
	node
	disconnected                              bool
	notKept, refusals, noResponders, timeouts int
}

func (s *stranded) Now() int64                            { return s.mesh.now }
func (s *stranded) Down(ident.Group) bool                 { return true }
func (s *stranded) LeaderTerm(ident.Group) uint64         { return 1 }
func (s *stranded) HasInterest(*Message) bool             { return true }
func (s *stranded) Connected(ident.Conn) bool             { return !s.disconnected }
func (s *stranded) NotKept(*Message)                      { s.notKept++ }
func (s *stranded) Refuse(ident.Group, *Message, refusal) { s.refusals++ }

func (s *stranded) SendStatus(_ *Message, hdr []byte) {
	if bytes.Equal(hdr, noResponders) {
		s.noResponders++
	}
	if bytes.HasPrefix(hdr, []byte("NATS/1.0 408")) {
		s.timeouts++
	}
}

const (
	defaultHeartbeats = `{"expires":30000000000,"idle_heartbeat":15000000000}`
	// shortHeartbeats lapses after 1.75 seconds.
	shortHeartbeats = `{"expires":30000000000,"idle_heartbeat":1000000000}`
)

func (s *stranded) pull(body string, hdr []byte) {
	m := Message{Request: true, From: 1, Subject: []byte("$JS.API.CONSUMER.MSG.NEXT.S.c"), Reply: []byte("inbox"), Header: hdr, Payload: []byte(body)}
	s.relay.noteAsked(group, m.From, m.Subject)
	s.relay.Send(s.Now(), group, &m)
}

// strand sends pull requests with heartbeats, and lets the wait for an election pass.
func strand(pulls, headerBytes int) *stranded {
	s := &stranded{node: node{id: 1, mesh: &mesh{now: 1}}}
	s.relay = newRelay(s)
	hdr := make([]byte, headerBytes)
	for range pulls {
		s.pull(defaultHeartbeats, hdr)
	}
	s.wait()
	return s
}

func (s *stranded) wait() {
	s.mesh.now += 2 * RelayWaitNanos
	s.relay.Tick(s.Now())
	s.relay.Audit()
}

func TestPullsBeyondTheBoundAreNotSuspended(t *testing.T) {
	const fit = 64
	s := strand(fit+2, KeptBytesMax/fit)
	if s.refusals != 2 || s.notKept == 0 {
		t.Errorf("%d requests are refused, want 2, and the limit is reported %d times", s.refusals, s.notKept)
	}
}

func TestSuspendedPullsOfADeletedStreamGetNoResponders(t *testing.T) {
	s := strand(3, 0)
	if s.noResponders != 0 {
		t.Fatal(`the outage alone causes "no responders", which ends the workers of some libraries`)
	}
	s.relay.Forget(group)
	if s.noResponders != 3 || s.relay.Bytes() != 0 || s.relay.NeedsTicks() {
		t.Errorf("%d of 3 requests get the status, and %d bytes stay", s.noResponders, s.relay.Bytes())
	}
}

func TestSuspendedPullsEndWithTheirConnection(t *testing.T) {
	s := strand(3, 0)
	s.disconnected = true
	s.wait()
	if s.refusals != 0 || s.relay.Bytes() != 0 || s.relay.NeedsTicks() {
		t.Errorf("%d requests are refused, and %d bytes stay", s.refusals, s.relay.Bytes())
	}
}

// reviving is a stranded server whose stream has elected server 2. It records the requests that it passes there.
type reviving struct {
	*stranded
	passed []Message
}

func (s *reviving) Down(ident.Group) bool                               { return false }
func (s *reviving) Leader(ident.Group) ident.Server                     { return 2 }
func (s *reviving) Keeps(ident.Server, ident.Group) (logPosition, bool) { return logPosition{}, true }
func (s *reviving) SendBarrier(ident.Server, ident.Group)               {}

func (s *reviving) Pass(_ ident.Server, _ ident.Group, m *Message) bool {
	s.passed = append(s.passed, Message{
		Request: true, From: m.From, Until: m.Until, Subject: m.Subject, Reply: bytes.Clone(m.Reply), Payload: m.Payload,
	})
	return true
}

// returnAll lets server 2 return the requests that it has got, of which there must be some.
func (s *reviving) returnAll(t *testing.T) {
	passed := s.passed
	s.passed = nil
	if len(passed) == 0 {
		t.Fatalf("no request is passed at %d ns", s.Now())
	}
	for _, m := range passed {
		var at address
		if !at.parse(m.Reply) {
			t.Fatalf("%q is no return address", m.Reply)
		}
		m.Reply = at.reply
		s.relay.ReturnedKept(s.Now(), 2, &at, &m)
	}
	s.relay.Drained(2, group)
}

func TestPullThatLapsesBeforeTheNewLeaderServesIsNotSentAgain(t *testing.T) {
	s := &reviving{stranded: strand(0, 0)}
	s.pull(shortHeartbeats, nil)
	s.relay.env = s

	for range 3 {
		s.mesh.now += 600e6
		s.relay.Tick(s.Now())
		s.returnAll(t)
	}

	s.relay.Tick(s.Now())
	s.relay.Audit()
	if len(s.passed) != 0 {
		t.Error("the lapsed request is sent again, although its client is about to replace it")
	}
}

func TestPullThatReturnsAfterItsReplacementIsDropped(t *testing.T) {
	for _, replaced := range []bool{true, false} {
		s := &reviving{stranded: strand(0, 0)}
		s.pull(shortHeartbeats, nil)
		s.relay.env = s
		s.relay.Tick(s.Now())

		s.mesh.now += 2e9
		if replaced {
			s.pull(shortHeartbeats, nil)
		}
		s.returnAll(t)
		for range 2 {
			s.mesh.now += int64(shortestWriteOff / 2)
			s.relay.Tick(s.Now())
		}
		s.relay.Audit()
		if askedAgain := s.timeouts > 0; askedAgain == replaced {
			t.Errorf("replaced %t: the client is told %d times to pull again", replaced, s.timeouts)
		}
	}
}
