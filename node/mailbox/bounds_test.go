package mailbox

import (
	"testing"

	"weir/node/route"
)

func TestHeldBytesAroundTheirBound(t *testing.T) {
	var m Mailbox
	var sent forwarded
	table := route.NewTable(nil)
	table.Join(&sent)
	m.Keep(table, "_INBOX.a.*")
	to, payload := []byte("_INBOX.a.1"), make([]byte, BytesMax)
	held := func(bytes int) bool {
		return table.Route(to, &route.Message{Subject: to, Payload: payload[:bytes-2*len(to)]}) > 0
	}
	const last = 100
	if !held(BytesMax-last) || held(last+1) || !held(last) || held(last) {
		t.Fatalf("the mailbox holds %d messages with %d bytes", len(m.letters), m.bytes)
	}
	table.SetInterest(2, &route.Interest{Pattern: "_INBOX.a.*", Count: 1})
	m.InterestChanged()
	if m.Forward(); sent != 2 || m.bytes != 0 {
		t.Errorf("%d of 2 messages were sent, and %d bytes are left", sent, m.bytes)
	}
}
