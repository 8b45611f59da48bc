package tcp

import (
	"io"
	"runtime"
	"testing"
	"time"
)

// closedAfter returns when a client is closed whose network drops everything for a while, or 0 if it is not. TCP first tries again after
// timeout, and doubles that each time.
func closedAfter(gap, timeout time.Duration) time.Duration {
	const roundTrip, idleBefore = 300 * time.Millisecond, time.Hour
	var s silence
	for now := vigilInterval; now < 5*time.Minute; now += vigilInterval {
		state := sendState{waiting: true, sinceAck: idleBefore + now}
		for at, wait := timeout, 2*timeout; at <= now; at, wait = at+wait, 2*wait {
			if at >= gap && at+roundTrip <= now {
				return 0
			}
			state.attempts++
		}
		if s.look(state) {
			return now
		}
	}
	return 0
}

func TestVigilClosesADeadClientAndOutlastsAGap(t *testing.T) {
	for timeout := 200 * time.Millisecond; timeout <= time.Second; timeout += 10 * time.Millisecond {
		if at := closedAfter(time.Hour, timeout); at < unreachableAfter || at > 45*time.Second {
			t.Errorf("with a timeout of %v, a dead client is closed after %v", timeout, at)
		}
		if at := closedAfter(gapMax, timeout); at != 0 {
			t.Errorf("with a timeout of %v, a client in a short gap is closed after %v", timeout, at)
		}
	}
}

func TestVigilSparesAClientThatAnswers(t *testing.T) {
	for name, stateAt := range map[string]func(second int) sendState{
		"its socket is full": func(second int) sendState {
			return sendState{waiting: true, sinceAck: time.Duration(second%120) * time.Second}
		},
		"its socket is full, and only one window probe is lost": func(second int) sendState {
			state := sendState{waiting: true, sinceAck: time.Duration(second%240) * time.Second}
			if second%240 >= 120 {
				state.attempts = 1
			}
			return state
		},
		"it drops what it gets": func(second int) sendState {
			return sendState{waiting: true, attempts: second / 10, sinceAck: time.Duration(second%10) * time.Second}
		},
		"it is idle": func(second int) sendState { return sendState{sinceAck: time.Duration(second) * time.Second} },
	} {
		var s silence
		for second := range 600 {
			if s.look(stateAt(second)) {
				t.Fatalf("a client is closed after %d seconds, although %s", second, name)
			}
		}
	}
}

func TestUnreachableClientThatReturnsGetsWhatItWasSent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can tell that a client is unreachable")
	}
	c, client, r := pair(t, time.Minute)
	if left, err := c.tryWrite([][]byte{make([]byte, 64<<20)}); err != nil || len(left) == 0 {
		t.Fatalf("the socket is not full: %v", err)
	}
	c.closeUnreachable()
	<-r.closed

	if _, err := client.Write([]byte("PING\r\n")); err != nil {
		t.Fatal(err)
	}
	if got, err := io.Copy(io.Discard, client); err != nil || got != int64(r.written) {
		t.Errorf("the client has got %d of %d bytes: %v", got, r.written, err)
	}
}
