package invariant

import (
	"slices"
	"testing"

	"weir/spec/ident"
	"weir/transport/peerwire"
)

func TestOnlyOtherGroupsMayPassAFrameInPieces(t *testing.T) {
	raft := func(group ident.Group) []byte {
		return peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Raft, Group: group, Payload: []byte("entries")})
	}
	body := raft(2)[peerwire.HeadBytes:]
	first := peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Piece, Token: 9, Payload: body[:3]})
	last := peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Piece, Token: 9, Payload: body[3:], Last: true})

	for _, c := range []struct {
		frames []byte
		want   string
	}{
		{slices.Concat(first, raft(3), last, raft(2)), ""},
		{slices.Concat(first, raft(2), last), "frame-overtaken"},
		{last, "malformed-frame"},
	} {
		ch, m, _ := twoMonitors()
		m.CheckLanes(7, c.frames)
		got := ""
		if v := ch.Violated(); v != nil {
			got = v.Class
		}
		if got != c.want {
			t.Errorf("the violation is %q, want %q", got, c.want)
		}
	}
}
