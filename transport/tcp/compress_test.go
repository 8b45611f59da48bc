package tcp

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"

	"weir/transport/wire"
)

// TestHostileS2Streams checks the limit on the size of blocks, before and after authentication, and streams that are not S2.
func TestHostileS2Streams(t *testing.T) {
	block := func(size int) []byte { // one CONNECT, padded with blanks
		var out bytes.Buffer
		w := s2.NewWriter(&out, s2.WriterConcurrency(1), s2.WriterBlockSize(4<<20))
		if _, err := fmt.Fprintf(w, "CONNECT%s{}\r\n", strings.Repeat(" ", size-len("CONNECT{}\r\n"))); err != nil || w.Close() != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	flipped := block(100)
	flipped[len(flipped)-1] ^= 1
	for name, c := range map[string]struct {
		stream []byte
		gated  bool
		ops    int
	}{
		"largest before authentication": {block(gatedBlockBytesMax), true, 1},
		"bomb before authentication":    {block(gatedBlockBytesMax + 1), true, 0},
		"largest":                       {block(readBlockBytesMax), false, 1},
		"bomb":                          {block(readBlockBytesMax + 1), false, 0},
		"wrong checksum":                {flipped, false, 0},
		"not compressed":                {[]byte("CONNECT {}\r\n"), true, 0},
	} {
		conn, client, r := pair(t, time.Minute)
		conn.UseLeafProtocol()
		if conn.Compress(wire.CompressionFast); c.gated {
			conn.Control((*wire.Parser).Gate)
		}
		if _, err := client.Write(c.stream); err != nil || client.CloseWrite() != nil {
			t.Fatal(err)
		}
		if conn.Serve(); r.ops != c.ops || len(r.reasons) != 1 {
			t.Errorf("%s: %d operations, closed for %v", name, r.ops, r.reasons)
		}
	}
}

// TestProgressWithinABlockIsReported matters on a thin link, where a block that yields nothing until it is whole can take a minute.
func TestProgressWithinABlockIsReported(t *testing.T) {
	for size, want := range map[int]bool{10: false, 30_000: true} {
		conn, client, r := pair(t, time.Minute)
		conn.UseLeafProtocol()
		conn.Compress(wire.CompressionStored)
		reported := false
		conn.OnProgress(func() { reported = true })

		var stream bytes.Buffer
		w := s2.NewWriter(&stream, s2.WriterConcurrency(1), s2.WriterUncompressed(), s2.WriterFlushOnWrite())
		fmt.Fprintf(w, "LMSG a %d\r\n%s\r\n", size, make([]byte, size))
		if _, err := stream.WriteTo(client); err != nil || client.CloseWrite() != nil {
			t.Fatal(err)
		}
		if conn.Serve(); r.ops != 1 || reported != want {
			t.Errorf("%d bytes: %d operations, progress reported: %v", size, r.ops, reported)
		}
	}
}

func TestCompressionLevelChangesWithinAStream(t *testing.T) {
	conn, client, _ := pair(t, time.Minute)
	reader, want := s2.NewReader(client), bytes.Repeat([]byte("PING\r\n"), ChunkBytesMax/4)
	for _, level := range []wire.CompressionMode{wire.CompressionStored, wire.CompressionBest, wire.CompressionFast} {
		conn.Compress(level)
		conn.Queue(bytes.Clone(want))
		conn.Flush()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(reader, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%s: other bytes arrive: %v", level, err)
		}
	}
}
