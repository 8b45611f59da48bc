package journal

import (
	"testing"

	"weir/disk/wal"
)

const (
	millisecond = int64(1e6)
	syncNanos   = 2 * millisecond // that the log of the tests takes for an append
)

// writer is an account with clients that write again a while after their last writes are durable.
type writer struct {
	account SyncAccount
	bytes   int
	pause   int64
	ready   int64 // when it writes next; -1: it waits for its writes
	done    int
}

func write(bytes int) *wal.Write {
	return &wal.Write{Entries: []wal.Entry{{Data: make([]byte, bytes)}}}
}

// play has writers use a log for a second, and returns how many appends there were. fair says that the log asks whether appends wait.
func play(t *testing.T, fair bool, writers ...*writer) (appends int) {
	var l SyncSharing
	var begun []*SyncAccount
	written := map[*SyncAccount]bool{} // since the last append began
	for now, busyUntil := millisecond, int64(0); now < 1000*millisecond; now += millisecond / 20 {
		if busyUntil != 0 && now >= busyUntil {
			l.End(begun, now)
			for _, w := range writers {
				for _, a := range begun {
					if a == &w.account {
						w.done++
						w.ready = now + w.pause
					}
				}
			}
			busyUntil = 0
		}
		for _, w := range writers {
			if w.ready >= 0 && now >= w.ready {
				l.Write(&w.account, now, write(w.bytes))
				written[&w.account] = true
				w.ready = -1
			}
		}
		if busyUntil != 0 || len(written) == 0 {
			continue
		}
		if fair && l.Waits(now, syncNanos) {
			if until := l.Deadline(); until <= now || until > now+SyncWaitMax {
				t.Fatalf("at %d an append waits until %d", now, until)
			}
			continue
		}
		begun = l.Begin()
		clear(written)
		busyUntil = now + syncNanos
		appends++
	}
	return appends
}

// TestAccountsShareSyncs has one account write little and wait for the answer each time, and another one write much all the time. The
// first one gets nearly as much done as alone, and the other one is not kept out.
func TestAccountsShareSyncs(t *testing.T) {
	modest := func() *writer { return &writer{bytes: 2000, pause: millisecond} }
	greedy := func() *writer { return &writer{bytes: 50_000, pause: millisecond / 4} }
	alone, beside, unfair, much := modest(), modest(), modest(), greedy()
	play(t, true, alone)
	play(t, false, unfair, greedy())
	play(t, true, beside, much)
	if beside.done < alone.done*9/10 || unfair.done > alone.done*8/10 {
		t.Errorf("the modest account wrote %d times, %d alone and %d in a log that does not wait", beside.done, alone.done, unfair.done)
	}
	if much.done < beside.done*9/10 {
		t.Errorf("the greedy account wrote %d times, the other one %d times", much.done, beside.done)
	}
}

// TestSyncDoesNotWaitForARareWriter has the modest account write ten times in a second only.
func TestSyncDoesNotWaitForARareWriter(t *testing.T) {
	alone, beside := &writer{bytes: 50_000, pause: millisecond / 4}, &writer{bytes: 50_000, pause: millisecond / 4}
	play(t, true, alone)
	play(t, true, beside, &writer{bytes: 100, pause: 99 * millisecond})
	if beside.done < alone.done*9/10 {
		t.Errorf("the greedy account wrote %d times, %d alone", beside.done, alone.done)
	}
}

// TestOwnWritesDoNotWait writes for no account while others are expected.
func TestOwnWritesDoNotWait(t *testing.T) {
	var l SyncSharing
	var much, little SyncAccount
	for now := millisecond; now <= 3*millisecond; now += 2 * millisecond {
		l.Write(&little, now, write(1))
		l.End(l.Begin(), now+millisecond)
	}
	now := 4*millisecond + 1
	l.Write(&much, now, write(1<<20))
	if !l.Waits(now, syncNanos) {
		t.Error("the append does not wait")
	}
	l.Write(nil, now, write(1))
	if l.Waits(now, syncNanos) {
		t.Error("the append waits with a write of the server itself")
	}
}
