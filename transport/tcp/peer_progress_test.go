package tcp

import (
	"testing"

	"weir/transport/peerwire"
)

func TestFrameThatIsSlowToArriveIsReported(t *testing.T) {
	dialer, acceptor := peers(t, nil, nil)
	frame := peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Msg, Payload: make([]byte, 100)})
	if _, err := dialer.sock.Write(frame[:50]); err != nil {
		t.Fatal(err)
	}
	dialer.Close(nil)

	acceptor.lastNanos.Add(-peerwire.ProgressNanos)
	var sizes []int
	err := acceptor.Run(func(frames []byte) { sizes = append(sizes, len(frames)) })
	if len(sizes) != 1 || sizes[0] != 0 {
		t.Errorf("got batches of %v bytes before %v, want one that is empty", sizes, err)
	}
}
