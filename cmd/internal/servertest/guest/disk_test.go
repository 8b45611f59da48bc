//go:build linux

package main

import (
	"bytes"
	"syscall"
	"testing"
)

func expectContents(t *testing.T, d *disk, offset int, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if d.read(offset, got); string(got) != want {
		t.Errorf("the disk has %q at %d, want %q", got, offset, want)
	}
}

func TestOnlyFlushedWritesOutlastACut(t *testing.T) {
	d := &disk{power: &supply{}, medium: bytes.Repeat([]byte("."), 8)}
	d.write(0, []byte("aaaa"))
	d.flush()
	d.write(2, []byte("bbbb"))
	d.write(5, []byte("cc"))
	expectContents(t, d, 0, "aabbbcc.")
	expectContents(t, d, 3, "bbc")

	if dropped := d.loseCache(0); dropped != 6 {
		t.Errorf("%d bytes are dropped, want 6", dropped)
	}
	expectContents(t, d, 0, "aaaa....")
}

func TestOneWriteFailsAndChangesNothing(t *testing.T) {
	d := &disk{power: &supply{}, medium: bytes.Repeat([]byte("."), 8)}
	d.failOnce([]extent{{2, 4}})

	got := [...]syscall.Errno{d.write(0, []byte("aa")), d.write(4, []byte("b")), d.write(1, []byte("cc")), d.write(3, []byte("d"))}
	if got != [...]syscall.Errno{0, 0, syscall.EIO, 0} {
		t.Errorf("the writes end with %d; only the third should fail", got)
	}
	expectContents(t, d, 0, "aa.db...")
}

func TestExhaustedPoolRefusesOnlyWritesThatNeedSpace(t *testing.T) {
	d := &disk{power: &supply{}, medium: bytes.Repeat([]byte("."), 3*chunkBytes)}
	d.write(chunkBytes-1, []byte("aa"))
	d.pool.release(extent{1, 2 * chunkBytes}) // only the second chunk lies wholly in it
	d.pool.exhausted.Store(true)

	got := [...]syscall.Errno{d.write(chunkBytes-2, []byte("b")), d.write(chunkBytes-1, []byte("cc")), d.write(2*chunkBytes, []byte("d"))}
	if got != [...]syscall.Errno{0, syscall.ENOSPC, syscall.ENOSPC} {
		t.Errorf("the writes end with %d; only the first should succeed", got)
	}
	expectContents(t, d, chunkBytes-2, "baa.")

	d.pool.exhausted.Store(false)
	if errno := d.write(2*chunkBytes, []byte("d")); errno != 0 {
		t.Errorf("after the pool was extended, a write ends with %v", errno)
	}
}
