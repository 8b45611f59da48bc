package replica

import (
	"bytes"
	"runtime"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/wal"
	"weir/model/command"
	"weir/node/event"
	"weir/node/replica/raftwire"
)

// Each large message is copied once, into a buffer that is large enough. Later batches reuse the buffers, except those of messages that
// keep their own.
func TestLargeMessagesAreCopiedOnce(t *testing.T) {
	for _, bytes := range []int{8 << 10, 64 << 10} {
		r := unstarted(t, &Load{}, 2)
		m := &Published{Subject: []byte("s.a"), Payload: make([]byte, bytes)}
		const count = 128
		publish := func() (allocated float64) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range count {
				r.Proposals.Publish(m)
			}
			runtime.ReadMemStats(&after)
			return float64(after.TotalAlloc-before.TotalAlloc) / float64(count*bytes)
		}
		if got := publish(); got > 1.5 {
			t.Errorf("messages of %d bytes take %.1f times their size", bytes, got)
		}
		if bytes >= ApartBytesDefault {
			continue
		}
		r.Proposals.close()
		for _, b := range r.Proposals.closed {
			r.config.Load.keepBuffer(b.data)
		}
		r.Proposals.closed = nil
		if got := publish(); got > 1 {
			t.Errorf("with the buffers of earlier batches, messages of %d bytes take %.1f times their size anew", bytes, got)
		}
	}
}

// writes is a sink that remembers what is appended.
type writes struct {
	instant
	entries []wal.Entry
}

func (s *writes) Persist(w wal.Write) event.Ticket {
	s.entries = append(s.entries, w.Entries...)
	return s.instant.Persist(w)
}

// servingAlone returns the only member of a group, and what it appends from now on.
func servingAlone(t *testing.T) (*Replica, *writes) { return servingAloneUnder(t, &Load{}) }

func servingAloneUnder(t *testing.T, load *Load) (*Replica, *writes) {
	s := &writes{}
	r, err := New(Config{Group: 7, ID: 1, Members: []Member{{ID: 1, Server: 1}}, Machine: &idler{}, Boot: 1, Load: load})
	if err != nil {
		t.Fatal(err)
	}
	r.Start(s, s)
	for !r.Serving() {
		r.Persisted(s.tickets, s)
	}
	s.entries = nil
	return r, s
}

// The only member of a group hands the memory of a large message over to its entry.
func TestLargeMessagesBecomeEntries(t *testing.T) {
	r, s := servingAlone(t)
	payloads := [][]byte{make([]byte, 1<<20), []byte("small"), make([]byte, 2<<20)}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i, p := range payloads {
		p[len(p)-1] = byte(i)
		r.Proposals.Publish(&Published{Subject: []byte("s.a"), Payload: p})
	}
	r.Flush(event.Time{Wall: 5}, s)
	runtime.ReadMemStats(&after)
	if got := float64(after.TotalAlloc-before.TotalAlloc) / (3 << 20); got > 1.1 {
		t.Errorf("entries take %.1f times the size of their messages", got)
	}
	if len(s.entries) != len(payloads) {
		t.Fatalf("%d messages have %d entries", len(payloads), len(s.entries))
	}
	for i, e := range s.entries {
		batch, err := command.Read(e.Data)
		var c command.Command
		if err != nil || batch.Time() == 0 || !batch.Next(&c) || !bytes.Equal(c.Payload, payloads[i]) || batch.Next(&c) {
			t.Errorf("entry %d is not message %d: %v", e.Index, i, err)
		}
	}
}

// So does a leader with followers, unless Raft has to know the size of the entry to limit what is in flight.
func TestLargeMessagesBecomeReplicatedEntries(t *testing.T) {
	for size, wantShared := range map[int]bool{uncountedBytes / 2: true, uncountedBytes: false} {
		payload, arrived := bytes.Repeat([]byte("x"), size), 0
		leader, work := instantGroup(t, 3, func(m *pb.Message) {
			if len(m.Entries) > 0 && bytes.HasSuffix(m.Entries[0].Data, payload) {
				arrived++
			}
		})
		r := leader.self
		r.Proposals.Publish(&Published{Subject: []byte("s.a"), Payload: payload})
		batch := r.Proposals.open
		buffer := batch.data
		r.Flush(event.Time{Wall: 5}, leader)

		if shared := &batch.entry[0] == &buffer[0]; shared != wantShared {
			t.Errorf("the entry of a message of %d bytes has the memory of its batch: %t, want %t", size, shared, wantShared)
		}
		if pooled := r.config.Load.buffers.Bytes() > 0; pooled == wantShared {
			t.Errorf("the buffer of a message of %d bytes will be reused: %t", size, pooled)
		}
		if work(); arrived != 2 {
			t.Errorf("%d of 2 followers have got the message of %d bytes", arrived, size)
		}
	}
}

// A large message that is proposed while a new member waits to be applied reaches that member whole.
func TestLargeMessagesReachNewMembers(t *testing.T) {
	var queue []envelope
	s := &writes{instant: instant{queue: &queue}}
	postponed := false
	r, err := New(Config{
		Group: 7, ID: 1, Members: []Member{{ID: 1, Server: 1}}, Machine: &idler{}, Boot: 1, Load: &Load{},
		Postpones: func([]byte) bool { return postponed },
	})
	if err != nil {
		t.Fatal(err)
	}
	r.Start(s, s)
	for !r.Serving() {
		r.Persisted(s.tickets, s)
	}
	postponed = true
	if err := r.ChangeMembers(Change{Kind: AddLearner, Member: Member{ID: 2, Server: 2, Learner: true}}, s); err != nil {
		t.Fatal(err)
	}
	r.Persisted(s.tickets, s)
	if !r.Behind() {
		t.Fatal("the new member is applied at once")
	}
	postponed = false
	payload := bytes.Repeat([]byte("x"), ApartBytesDefault)
	r.Proposals.Publish(&Published{Subject: []byte("s.a"), Payload: payload})
	index, sent := r.LastIndex()+1, 0
	r.Flush(event.Time{Wall: 5}, s)
	for _, e := range queue {
		m, err := raftwire.ParseMessage(e.data)
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range m.Entries {
			if entry.GetIndex() == index {
				sent++
				if !bytes.Contains(entry.GetData(), payload) {
					t.Errorf("the new member gets %d bytes of the message", len(entry.GetData()))
				}
			}
		}
	}
	if sent == 0 {
		t.Errorf("%d messages to the new member are without the entry", len(queue))
	}
}

// It does the same with a full batch of medium messages, but copies a short batch, whose buffer is mostly unused.
func TestFullBatchesBecomeEntries(t *testing.T) {
	r, s := servingAlone(t)
	const count = 520
	payload := make([]byte, mediumBytesMin)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range count {
		payload[0] = byte(i)
		r.Proposals.Publish(&Published{Subject: []byte("s.a"), Payload: payload})
	}
	r.Flush(event.Time{Wall: 5}, s)
	runtime.ReadMemStats(&after)
	if got := float64(after.TotalAlloc-before.TotalAlloc) / (count * mediumBytesMin); got > 1.3 {
		t.Errorf("entries take %.1f times the size of their messages", got)
	}
	found := 0
	for _, e := range s.entries {
		if cap(e.Data) > len(e.Data)*3/2 {
			t.Errorf("entry %d of %d bytes keeps %d", e.Index, len(e.Data), cap(e.Data))
		}
		batch, err := command.Read(e.Data)
		var c command.Command
		for err == nil && batch.Next(&c) && c.Payload[0] == byte(found) {
			found++
		}
	}
	if found != count {
		t.Errorf("the entries hold %d of %d messages", found, count)
	}
}

func TestGrownBuffersAreReused(t *testing.T) {
	r, s := servingAlone(t)
	m := &Published{Subject: []byte("s.a"), Payload: make([]byte, 1000)}
	for range BatchCommandsMax {
		r.Proposals.Publish(m)
	}
	grown := cap(r.Proposals.open.data)
	r.Flush(event.Time{Wall: 5}, s)
	if r.Proposals.Publish(m); cap(r.Proposals.open.data) != grown {
		t.Errorf("after a batch with room for %d bytes the next has %d", grown, cap(r.Proposals.open.data))
	}
}

// Each of many streams has an open batch at the same time, with only a few messages in it.
func TestManyGroupsAllocateLittleMoreThanTheirEntries(t *testing.T) {
	const groups, each = 100, 2
	load := &Load{}
	replicas, sinks := make([]*Replica, groups), make([]*writes, groups)
	for i := range groups {
		replicas[i], sinks[i] = servingAloneUnder(t, load)
	}
	m := &Published{Subject: []byte("s.a"), Payload: make([]byte, mediumBytesMin)}
	round := func() {
		for i := range groups * each {
			replicas[i%groups].Proposals.Publish(m)
		}
		for i, r := range replicas {
			r.Flush(event.Time{Wall: 5}, sinks[i])
			r.Persisted(sinks[i].tickets, sinks[i])
		}
	}
	round()
	round()

	if got := allocatedBy(round) / (groups * each * mediumBytesMin); got < 1 || got > 1.5 {
		t.Errorf("entries take %.1f times the size of their messages", got)
	}
}

// allocatedBy returns the bytes that work allocates.
func allocatedBy(work func()) float64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return float64(after.TotalAlloc - before.TotalAlloc)
}
