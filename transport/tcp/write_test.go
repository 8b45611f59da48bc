package tcp

import (
	"slices"
	"testing"

	"weir/spec/ident"
)

// releases notes the buffers that a connection gives back.
type releases struct {
	recorder
	buffers []string
}

func (r *releases) Written(_ ident.Conn, _ int, buffer []byte) { r.release(buffer) }

func (r *releases) release(buffer []byte) {
	if buffer != nil {
		r.buffers = append(r.buffers, string(buffer))
	}
}

func TestBuffersComeBackWholeAfterPartialWrites(t *testing.T) {
	r := new(releases)
	client := &Conn{handler: r}
	route := &PeerConn{options: PeerOptions{Release: r.release}, taken: peerQueue{owned: []bool{true, true, true}}}

	for name, advance := range map[string]func([][]byte, int) [][]byte{"client": client.advance, "route": route.advance} {
		r.buffers = nil
		buffers := [][]byte{[]byte("first"), []byte("second"), []byte("third")}
		for _, n := range []int{1, 2, 4, 9} {
			buffers = advance(buffers, n)
		}
		if !slices.Equal(r.buffers, []string{"first", "second", "third"}) {
			t.Errorf("a %s gives back %q", name, r.buffers)
		}
	}
}
