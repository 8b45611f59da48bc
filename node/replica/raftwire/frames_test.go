package raftwire

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"weir/transport/peerwire"
)

func TestPartsShareLargeEntriesAndEncodeTheSame(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for range 500 {
		m := randomMessage(rng)
		var large [][]byte
		for i, e := range m.Entries {
			if m.GetType() == pb.MsgApp && rng.IntN(2) == 0 {
				e.Data = bytes.Repeat([]byte{byte(i)}, SharedBytesMin)
				large = append(large, e.Data)
			}
		}

		parts := MessageParts(m)
		if (parts == nil) != (large == nil) {
			t.Fatalf("a message with %d large entries has %d parts", len(large), len(parts))
		}
		if parts != nil && !bytes.Equal(bytes.Join(parts, nil), AppendMessage(nil, m)) {
			t.Fatalf("the parts of a message with %d entries differ from its encoding", len(m.Entries))
		}
		for _, data := range large {
			if !slices.ContainsFunc(parts, func(part []byte) bool { return &part[0] == &data[0] }) {
				t.Fatal("a large entry has been copied")
			}
		}
	}
}

func TestFramesAreParsedUpToAMalformedMessage(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	want := []*pb.Message{randomMessage(rng), randomMessage(rng)}
	var frames []byte
	for _, f := range []peerwire.Frame{
		{Kind: peerwire.Raft, Payload: AppendMessage(nil, want[0])},
		{Kind: peerwire.Msg, Payload: AppendMessage(nil, want[0])},
		{Kind: peerwire.Raft, Payload: AppendMessage(nil, want[1])},
		{Kind: peerwire.Raft, Payload: []byte("no message")},
		{Kind: peerwire.Raft, Payload: AppendMessage(nil, want[0])},
	} {
		frames = peerwire.Append(frames, &f)
	}

	got := ParseFrames(nil, frames)
	clear(frames)
	if !slices.EqualFunc(got, want, func(a, b *pb.Message) bool { return proto.Equal(a, b) }) {
		t.Errorf("got %v, want %v", got, want)
	}
}
