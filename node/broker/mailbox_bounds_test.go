package broker

import (
	"testing"

	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/internal/step"
)

func TestHeldBytesAroundTheirBound(t *testing.T) {
	m := mailbox{step: &step.Context{}}
	var sent forwarded
	table := subs.NewTable(nil)
	table.Join(&sent)
	m.keep(table, "_INBOX.a.*", 0)
	to, payload := []byte("_INBOX.a.1"), make([]byte, MailboxBytesMax)
	held := func(bytes int) bool {
		return table.Route(to, &subs.Message{Subject: to, Payload: payload[:bytes-2*len(to)]}) > 0
	}
	const last = 100
	if !held(MailboxBytesMax-last) || held(last+1) || !held(last) || held(last) {
		t.Fatalf("the mailbox holds %d messages with %d bytes", len(m.held), m.bytes)
	}
	table.SetInterest(2, &subs.Interest{Pattern: "_INBOX.a.*", Count: 1})
	m.interestChanged()
	if m.forward(); sent != 2 || m.bytes != 0 {
		t.Errorf("%d of 2 messages were sent, and %d bytes are left", sent, m.bytes)
	}
}

func TestInboxesAroundTheirBound(t *testing.T) {
	m := mailbox{step: &step.Context{}, inboxes: make([]*inbox, mailboxInboxesMax-1)}
	table := subs.NewTable(nil)
	m.keep(table, "_INBOX.last", 0)
	m.keep(table, "_INBOX.last", 0)
	m.keep(table, "_INBOX.beyond", 0)

	if reported := m.step.Limits.Total(limits.ShutdownReplies); table.Len() != 1 || reported != 1 {
		t.Errorf("%d inboxes were kept, and the limit was reported %d times; want 1 and 1", table.Len(), reported)
	}
}
