package jetstream

import "testing"

func TestHeldMessagesAreBounded(t *testing.T) {
	var held heldMessages
	m := heldMessage{payload: make([]byte, heldBytesMax/2)}
	if !held.add(0, "A", "S", m) || held.add(0, "A", "T", m) || len(held.queues) != 1 {
		t.Fatalf("%d bytes wait in %d queues", held.bytes, len(held.queues))
	}
	if q := held.take(func(*heldQueue) bool { return true }); len(q.messages) != 1 || !held.add(0, "A", "T", m) {
		t.Errorf("%d messages have left, and %d bytes wait", len(q.messages), held.bytes)
	}
}

func TestHeldMessagesFitAMemoryLimit(t *testing.T) {
	const limit = 100 << 20
	var held heldMessages
	for m := (heldMessage{payload: make([]byte, 1<<20)}); held.add(limit, "A", "S", m); {
	}
	if held.bytes == 0 || held.bytes > limit/8 {
		t.Errorf("%d bytes wait under a memory limit of %d", held.bytes, limit)
	}
}
