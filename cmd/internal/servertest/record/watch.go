package record

import (
	"sync"
	"sync/atomic"
)

// Watch is one ordered read of a whole stream: a watch of a bucket, or an ordered consumer. It is safe for concurrent use.
type Watch struct {
	Name, Stream string
	// From is the sequence at which it begins; 0 if it begins with the newest message of each subject.
	From uint64
	// Stopped is set by the reader when it has gone.
	Stopped atomic.Bool

	log     *Log
	mu      sync.Mutex
	updates []Update
}

// Update is a message that a Watch has shown at a time of the log. Value is 0 for a delete marker.
type Update struct {
	At         int64
	Seq, Value uint64
	Subject    string
}

// Watch records that a watch has been established.
func (l *Log) Watch(name, stream string, from uint64) *Watch {
	w := &Watch{Name: name, Stream: stream, From: from, log: l}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.watches = append(l.watches, w)
	return w
}

// Watches returns all watches so far.
func (l *Log) Watches() []*Watch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.watches
}

// Saw records the next message.
func (w *Watch) Saw(seq uint64, subject string, payload []byte) {
	update := Update{At: w.log.Now(), Seq: seq, Subject: subject}
	if len(payload) > 0 {
		update.Value = Value(payload)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.updates = append(w.updates, update)
}

// Updates returns what the watch has shown so far.
func (w *Watch) Updates() []Update {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.updates
}

// Newest returns the sequence of the last update, or 0.
func (w *Watch) Newest() uint64 {
	updates := w.Updates()
	if len(updates) == 0 {
		return 0
	}
	return updates[len(updates)-1].Seq
}
