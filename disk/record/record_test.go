package record

import (
	"bytes"
	"errors"
	"testing"

	"weir/spec/gate"
)

// key is that of the file that log writes.
var key = NewKey(Secret{1}, "test", 5)

// log returns three frames written from offset 64 of a file, and the offsets of the frames.
func log() (data []byte, offsets []int64) {
	off := int64(64)
	for i, payload := range []string{"first", "", "the third, longer one"} {
		offsets = append(offsets, off)
		data = key.Append(data, Type(i+1), []byte(payload), off)
		off = 64 + int64(len(data))
	}
	return data, offsets
}

func TestFramesReadBack(t *testing.T) {
	data, offsets := log()
	for i, want := range []string{"first", "", "the third, longer one"} {
		f, err := key.Next(data[offsets[i]-64:], offsets[i], 0)
		if err != nil || string(f.Payload) != want || f.Type != Type(i+1) {
			t.Fatalf("frame %d: %q, type %d, %v", i, f.Payload, f.Type, err)
		}
		if i < 2 && f.End != offsets[i+1] {
			t.Fatalf("frame %d ends at %d, want %d", i, f.End, offsets[i+1])
		}
	}
}

func TestFrameIsBoundToItsPlaceAndUse(t *testing.T) {
	data, offsets := log()
	for _, off := range []int64{offsets[0] + 8, 0, offsets[0] + 1<<32} {
		if _, err := key.Next(data, off, 0); !errors.Is(err, ErrTorn) {
			t.Errorf("at %d: %v, want ErrTorn", off, err)
		}
	}
	for name, other := range map[string]*Key{
		"secret": NewKey(Secret{2}, "test", 5), "kind": NewKey(Secret{1}, "tess", 5), "use": NewKey(Secret{1}, "test", 5|1<<63),
		"old": OldKey(5),
	} {
		if _, ok := other.Find(data, offsets[0]); ok {
			t.Errorf("a file with another %s has the frame", name)
		}
	}
}

// TestNoTwoPlacesShareAFrame is a birthday search for a frame that is valid in two uses of a file, or at two offsets. If the place were folded
// into 32 bits, each search would be expected to find eight, and recovery would occasionally take a stale frame for a new one.
func TestNoTwoPlacesShareAFrame(t *testing.T) {
	gate.Only(t, "compares many frames")

	const places = 1 << 18
	for name, frameAt := range map[string]func(int64) []byte{
		"uses":    func(i int64) []byte { return NewKey(Secret{1}, "test", uint64(i)).Append(nil, 1, nil, 0) },
		"offsets": func(i int64) []byte { return key.Append(nil, 1, nil, i*Align) },
	} {
		seen := make(map[[HeaderBytes]byte]int64, places)
		for i := range int64(places) {
			frame := [HeaderBytes]byte(frameAt(i))
			if earlier, ok := seen[frame]; ok {
				t.Errorf("%s %d and %d have the same frame", name, earlier, i)
				break
			}
			seen[frame] = i
		}
	}
}

func TestEveryBitFlipIsDetected(t *testing.T) {
	data := key.Append(nil, 3, []byte("a payload of 24 bytes ok"), 8)
	for bit := range len(data) * 8 {
		data[bit/8] ^= 1 << (bit % 8)
		f, err := key.Next(data, 8, 16)
		if !errors.Is(err, ErrCorrupt) {
			t.Fatalf("bit %d: frame %q, %v", bit, f.Payload, err)
		}
		if payload := bit/8 >= HeaderBytes; payload != (f.End != 0) {
			t.Fatalf("bit %d: end %d", bit, f.End)
		}
		data[bit/8] ^= 1 << (bit % 8)
	}
}

func TestTornIsBeyondTheDurableOffset(t *testing.T) {
	data := key.Append(nil, 3, []byte("payload"), 80)
	for n := range len("payload") + HeaderBytes {
		if _, err := key.Next(data[:n], 80, 80); !errors.Is(err, ErrTorn) {
			t.Fatalf("%d bytes beyond the durable offset: %v", n, err)
		}
		if _, err := key.Next(data[:n], 80, 81); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%d bytes before the durable offset: %v", n, err)
		}
	}
}

func TestFindSkipsWhatIsNoFrame(t *testing.T) {
	data, offsets := log()
	region := append(bytes.Repeat([]byte{1}, 64), data...)
	off, ok := key.Find(region, 0)
	if !ok || off != offsets[0] {
		t.Fatalf("found %d, %t; want %d", off, ok, offsets[0])
	}
	off, ok = key.Find(region[offsets[0]+8:], offsets[0]+8)
	if !ok || off != offsets[1] {
		t.Fatalf("found %d, %t; want %d", off, ok, offsets[1])
	}
	if _, ok := key.Find(make([]byte, 4096), 0); ok {
		t.Fatal("found a frame in zeros")
	}
}

func TestFramingDoesNotAllocate(t *testing.T) {
	buf := make([]byte, 0, 4096)
	payload := make([]byte, 2000)
	n := testing.AllocsPerRun(100, func() {
		buf = key.Append(buf[:0], 1, payload, 0)
		if _, err := key.Next(buf, 0, 0); err != nil {
			t.Fatal(err)
		}
	})
	if n != 0 {
		t.Fatalf("%v allocations, want none", n)
	}
}

func FuzzNext(f *testing.F) {
	data, _ := log()
	f.Add(data, int64(64))
	f.Add(make([]byte, 40), int64(0))
	f.Fuzz(func(t *testing.T, data []byte, off int64) {
		off &^= 7
		frame, err := key.Next(data, off, 0)
		if err != nil {
			return
		}
		again := key.Append(nil, frame.Type, frame.Payload, off)
		if !bytes.Equal(again[:HeaderBytes+len(frame.Payload)], data[:HeaderBytes+len(frame.Payload)]) {
			t.Fatalf("frame %v does not encode to what it was read from", frame)
		}
	})
}

// A crash can cut a frame within its padding. What is left is the torn end of the log.
func TestFrameCutInItsPaddingIsTorn(t *testing.T) {
	frame := key.Append(nil, 1, []byte("payload"), 0)
	whole := HeaderBytes + len("payload")
	if len(frame) == whole {
		t.Fatal("the frame has no padding")
	}
	for n := whole; n < len(frame); n++ {
		if _, err := key.Next(frame[:n:n], 0, 0); !errors.Is(err, ErrTorn) {
			t.Errorf("%d of %d bytes: %v", n, len(frame), err)
		}
	}
	if _, err := key.Next(frame, 0, 0); err != nil {
		t.Errorf("whole frame: %v", err)
	}
}
