package session

import (
	"testing"
	"time"

	"weir/node/auth"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/transport/wire"
)

// TestSilentLinkIsClosed dials a hub that completes the handshake and then answers nothing.
func TestSilentLinkIsClosed(t *testing.T) {
	const weir, other, single = `{"cluster":"H","weir_heartbeats":true}`, `{"cluster":"H"}`, `{}`
	const usual, never = 2 * time.Minute, time.Hour
	receiveAfterCheck := func(s *Session) {
		if q := &s.leaf.silence; q.checkAt == s.step.Mono+int64(q.interval) {
			s.Receiving()
		}
	}
	for _, c := range []struct {
		name, info  string
		ping        time.Duration
		sentBytes   int
		everySecond func(*Session)
		want        time.Duration
	}{
		{"heartbeats", weir, usual, 0, nil, 15 * time.Second},
		{"heartbeats do not wait for our messages", weir, usual, 60_000, nil, 15 * time.Second},
		{"a longer ping interval", weir, 20 * time.Minute, 0, nil, 150 * time.Second},
		{"pings", other, usual, 0, nil, 18 * time.Second},
		{"a ping waits for our messages", other, usual, 60_000, nil, 78 * time.Second},
		{"two single servers", single, usual, 0, nil, 242 * time.Second},
		{"a message keeps arriving", weir, usual, 0, (*Session).Receiving, never},
		{"each heartbeat follows a check at the same time", weir, usual, 0, receiveAfterCheck, never},
		{"a message delays the pong", single, 2 * time.Second, 0, (*Session).Receiving, never},
		{"the link is not read", weir, usual, 0, func(s *Session) { s.Read(event.Paused) }, never},
	} {
		e := newEnd(t, "SPOKE", &event.Uplink{Account: auth.GlobalAccount})
		s := e.session
		s.config.PingIntervalNanos = int64(c.ping)
		s.Handle(&wire.Op{Kind: wire.KindInfo, Args: []byte(c.info)})
		s.Handle(&wire.Op{Kind: wire.KindSub, Subject: []byte("a"), Sid: []byte("a")})
		s.table.Route([]byte("a"), &subs.Message{Payload: make([]byte, c.sentBytes)})

		lasted := time.Duration(0)
		for ; s.Closed() == 0 && lasted < never; lasted += time.Second {
			if c.everySecond != nil {
				c.everySecond(s)
			}
			s.Flushed(len(s.Take().Bytes))
			e.step.Mono += int64(time.Second)
			if e.step.Mono >= s.Deadline() {
				s.Tick()
			}
		}
		if lasted != c.want {
			t.Errorf("%s: the link lasts %v, want %v", c.name, lasted, c.want)
		}
	}
}
