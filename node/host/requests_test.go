package host

import (
	"testing"

	"weir/node/event"
)

func TestReplySubjectsCannotBeGuessed(t *testing.T) {
	seen := map[string]bool{}
	for range 2 { // servers of the same id
		h := newHost(t, t.TempDir())
		r := &event.Request{Account: "$G", Subject: "question"}
		_, end := h.request(r)
		end()
		if seen[r.Reply] {
			t.Errorf("both servers begin with %s", r.Reply)
		}
		seen[r.Reply] = true
		if err := h.Shutdown(); err != nil {
			t.Error(err)
		}
	}
}
