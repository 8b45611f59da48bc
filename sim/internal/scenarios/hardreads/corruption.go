package hardreads

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/node/storage"
	"weir/sim/internal/keyed"
	"weir/sim/world"
)

// repairTime is how long a cluster may take to serve a reader in spite of one corrupt replica.
const repairTime = 30 * time.Second

// reading is what a reader has got.
type reading struct {
	payloads []string
	// complete is set once the server has let the reader believe that it has all messages.
	complete bool
}

// add notes a message of a reader that gets them in order, and so takes the last message for the end.
func (s *story) add(r *reading, payload []byte) {
	r.payloads = append(r.payloads, string(payload))
	r.complete = r.complete || string(payload) == s.payload(messages)
}

// readCorrupt corrupts a message, and at once lets a reader try to get all messages. An attempt may fail or stall, but must neither get
// an altered message nor end without one. In a cluster, a later attempt has to succeed.
func (s *story) readCorrupt(reader string, attempt func() reading) {
	s.corrupt(s.rand.Between(1, messages/2))
	deadline := s.Now() + repairTime
	for attempts := 1; !s.Failed(); attempts++ {
		got := attempt()
		s.check(reader, got)
		if got.complete && s.Hub.Machines() == 1 {
			s.Fail("scenario-idle", "%s of %s has not met the corrupt message, so the story has tested nothing", reader, s.name)
		}

		// A single server has no replica to repair from. Its second attempt meets damage that the server knows of.
		if got.complete || s.Hub.Machines() == 1 && attempts == 2 {
			return
		}
		if s.Now() > deadline {
			s.Fail("not-mended", "%s of %s has only %d messages after %v, although two replicas are intact", reader, s.name, len(got.payloads), repairTime)
		}
		s.Sleep(patience / 4)
	}
}

func (s *story) check(reader string, got reading) {
	var stored []string
	for seq := 1; seq <= messages; seq++ {
		stored = append(stored, s.payload(seq))
	}
	for _, payload := range got.payloads {
		if !slices.Contains(stored, payload) {
			s.Fail("corrupt-served", "%s of %s has a message that nobody has published, which begins with %.20q", reader, s.name, payload)
		}
	}
	for i, payload := range stored {
		if got.complete && !slices.Contains(got.payloads, payload) {
			s.Fail("corrupt-skipped", "%s of %s has ended without message %d, and without an error", reader, s.name, i+1)
		}
	}
}

// corrupt damages the payload of a message on the disk of its stream's leader.
func (s *story) corrupt(seq int) {
	// Only the checksum reveals a flipped bit.
	kind := keyed.Pick(s.rand, memfs.RotBit, memfs.RotBit, memfs.RotBit, memfs.RotZeros, memfs.RotNoise, memfs.RotUnreadable)
	payload := []byte(s.payload(seq))
	for _, stream := range slices.Backward(s.Hub.Invariants.NewestCatalog().All()) {
		leader := max(s.Hub.Invariants.Leader(stream.Group), 0) // a single server has no elections
		disk := s.Hub.Disk(leader).Crash(memfs.KeepAll, 0)      // a copy, whose reads are no part of the run
		for _, file := range disk.Files(world.Dir) {
			if !strings.Contains(file, "/"+storage.GroupDir(stream.Group)+"/msgs/") {
				continue
			}
			data, _ := vfs.ReadFile(disk, file) // an earlier story may have made the file unreadable
			at := bytes.Index(data, payload)
			if at >= 0 && s.Hub.Rot(leader, file, kind, int64(at+s.rand.Below(len(payload)))) == nil {
				return
			}
		}
	}
	s.Fail("not-stored", "no block of the leader has message %d of %s", seq, s.name)
}
