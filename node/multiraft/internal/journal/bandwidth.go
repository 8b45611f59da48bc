package journal

import "time"

// On a fast disk, only a very large append repays the further syncs of a draft. A volume with little bandwidth is full long before its
// appends reach that size, and half of what fills it is the second copy of the payloads. So while appends wait for bandwidth, smaller ones
// get drafts too.

const (
	// smallDraftShare is the part of the usual size of a draft below which none is made. msgstore merges smaller blocks.
	smallDraftShare = 8
	// sampledAppends is the number of appends from which the bandwidth is estimated. Most waits fall on the few that meet a block's write.
	sampledAppends = 16
	// draftSyncs is the time, in syncs, that an append must take from the volume for a draft to pay. A draft adds three syncs, but group
	// commit then joins two such appends into one.
	draftSyncs = 2
	// slowByteNanos is the wait for each byte from which a disk counts as short of bandwidth. It corresponds to 333 MB/s.
	slowByteNanos = 3
	// syncMin is the shortest duration that is assumed for a sync, because a draft also takes the time to create and rename a file.
	syncMin = time.Millisecond
	// estimateLife is for how long an estimate holds. Drafts relieve the volume, so only appends without them can renew it.
	estimateLife = 20 * time.Second
)

// bandwidth estimates the size from which an append mostly waits for bandwidth.
//
// For example, a sync takes 2 ms, and 16 appends of 1 MB in a row take 18 ms each. In the time of two syncs, the log then takes
// about 240 kB, which is less than the smallest draft. For the next 20 seconds, all appends from 256 KiB get drafts.
type bandwidth struct {
	sample sample
	// boundBytes is the estimate, which holds until the monotonic time boundUntil.
	boundBytes int
	boundUntil int64
}

// sample sums up fewer than sampledAppends large appends without drafts.
type sample struct {
	appends, bytes int
	beganAt        int64 // monotonic time at which the first one began
	// nanos is their total duration, and longest that of one of them.
	nanos, longest int64
}

// noteAppend records a large append without a draft, which has had the disk from began until now.
func (b *bandwidth) noteAppend(bytes int, began, now, syncNanos int64) {
	s := &b.sample
	if s.appends == 0 {
		s.beganAt = began
	}
	s.appends++
	s.bytes += bytes
	s.nanos += now - began
	s.longest = max(s.longest, now-began)
	if s.appends < sampledAppends {
		return
	}

	// One stall says nothing about the bandwidth, and neither do appends between which the disk rests.
	waited := s.nanos - s.longest - (sampledAppends-1)*syncNanos
	elapsed := now - s.beganAt - s.longest
	if saturated := 4*waited > elapsed && waited > slowByteNanos*int64(s.bytes); saturated {
		allowed := draftSyncs * min(max(syncNanos, int64(syncMin)), int64(time.Second))
		bound := int(min(int64(s.bytes)*allowed/elapsed, StepBytesMax))
		if now >= b.boundUntil || bound < b.boundBytes {
			b.boundBytes, b.boundUntil = bound, now+int64(estimateLife)
		}
	}
	b.sample = sample{}
}

// draftBytes returns the size from which an append gets a draft now. usual is that size on a disk with ample bandwidth.
func (b *bandwidth) draftBytes(usual int, now int64) int {
	if now >= b.boundUntil {
		return usual
	}
	return min(usual, max(b.boundBytes, usual/smallDraftShare, 1))
}
