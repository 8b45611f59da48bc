package jetstream

import "testing"

func TestHeldMessagesAreBounded(t *testing.T) {
	var held heldMessages
	m := heldMessage{payload: make([]byte, heldBytesMax/2)}
	if !held.add("A", "S", m) || held.add("A", "T", m) || len(held.queues) != 1 {
		t.Fatalf("%d bytes wait in %d queues", held.bytes, len(held.queues))
	}
	if q := held.take(func(*heldQueue) bool { return true }); len(q.messages) != 1 || !held.add("A", "T", m) {
		t.Errorf("%d messages have left, and %d bytes wait", len(q.messages), held.bytes)
	}
}
