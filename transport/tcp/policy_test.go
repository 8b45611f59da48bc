package tcp

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// trickle is a socket that takes a number of bytes in each write before the deadline passes, and counts its deadlines.
type trickle struct {
	net.Conn
	takes     []int
	deadlines int
}

func (s *trickle) SetWriteDeadline(time.Time) error {
	s.deadlines++
	return nil
}

func (s *trickle) Write(p []byte) (int, error) {
	n := min(s.takes[0], len(p))
	s.takes = s.takes[1:]
	if n < len(p) {
		return n, os.ErrDeadlineExceeded
	}
	return n, nil
}

func TestRetryLastsWhileThePeerReads(t *testing.T) {
	for _, c := range []struct {
		takes   []int
		closing bool
		want    int
	}{
		{takes: []int{0, 3, 1, 9}, want: 10},
		{takes: []int{0, 0}, want: 0},
		{takes: []int{4, 1, 0}, want: 5},
		{takes: []int{4}, closing: true, want: 4},
	} {
		n, err := retryingWriter{&trickle{takes: c.takes}, func() bool { return !c.closing }}.Write(make([]byte, 10))
		if n != c.want || errors.Is(err, os.ErrDeadlineExceeded) != (n < 10) {
			t.Errorf("%+v: %d bytes, %v", c, n, err)
		}
	}
}

func TestRetryWorksBelowLayers(t *testing.T) {
	for policy, resumes := range map[WritePolicy]bool{WriteAndRetry: true, WriteInChunks: false} {
		c := &Conn{sock: newFramed(Resumable(&trickle{takes: []int{0, 3, 1, 99}}), false, false), policy: policy}
		if _, err := c.writeChunk(make([]byte, 10), true); (err == nil) != resumes {
			t.Errorf("%q: %v", policy, err)
		}
	}

	sock := Resumable(&trickle{})
	if belowLayers(newFramed(Resumable(tls.Client(sock, nil)), false, false)) != sock {
		t.Error("a secure WebSocket does not retry below TLS")
	}
}

func TestPolicyDecidesHowMuchOutputSharesADeadline(t *testing.T) {
	for policy, want := range map[WritePolicy]int{WriteInChunks: 3, WriteOrClose: 1} {
		sock := &trickle{takes: []int{ChunkBytesMax, ChunkBytesMax, ChunkBytesMax}}
		c := &Conn{sock: sock, policy: policy}
		for i := range 3 {
			if _, err := c.writeChunk(make([]byte, ChunkBytesMax), i == 0); err != nil {
				t.Fatal(err)
			}
		}
		if sock.deadlines != want {
			t.Errorf("%q: %d deadlines for three chunks, want %d", policy, sock.deadlines, want)
		}
	}
}
