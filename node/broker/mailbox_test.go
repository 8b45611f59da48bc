package broker

import (
	"testing"

	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/internal/step"
	"weir/spec/ident"
)

// forwarded is a subs.Mesh that counts the messages for other servers.
type forwarded int

func (*forwarded) Announce(*subs.Interest) {}

func (f *forwarded) Forward(ident.Server, *subs.Outgoing) bool {
	*f++
	return true
}

func TestRepliesFollowTheClientUpToTheBound(t *testing.T) {
	m := mailbox{step: &step.Context{}}
	var sent forwarded
	table := subs.NewTable(nil)
	table.Join(&sent)
	m.keep(table, "_INBOX.a.*", 0)
	reply := []byte("_INBOX.a.1")
	for range MailboxMessagesMax + 1 {
		table.Route(reply, &subs.Message{Subject: reply})
	}
	if n := m.step.Limits.Total(limits.ShutdownReplies); n != 1 {
		t.Errorf("the limit was reported %d times", n)
	}
	clear(reply) // the mailbox must have copied it
	for _, step := range []struct {
		pattern string
		want    forwarded
	}{{"_INBOX.other.*", 0}, {"_INBOX.a.*", MailboxMessagesMax}, {"_INBOX.>", MailboxMessagesMax}} {
		table.SetInterest(2, &subs.Interest{Pattern: step.pattern, Count: 1})
		m.interestChanged()
		if m.forward(); sent != step.want || m.allArrived() != (step.want > 0) {
			t.Errorf("after interest in %s: sent %d, want %d; arrived: %v", step.pattern, sent, step.want, m.allArrived())
		}
	}
}

func TestOnlyInboxesAreKept(t *testing.T) {
	m := mailbox{step: &step.Context{}}
	table := subs.NewTable(nil)
	if m.keep(table, "orders.>", 0); table.Len() != 0 || !m.allArrived() {
		t.Error("an ordinary subscription was kept")
	}
}

// A delivery shows the subject of the stored message. The older API of nats.go gives each pull request its own subject below one inbox.
func TestWhatFollowsAClientWhoseInboxHasAWildcard(t *testing.T) {
	to := []byte("_INBOX.a.1")
	reply := subs.Message{Subject: to}
	delivery := subs.Message{Subject: []byte("orders.new"), Reply: []byte("$JS.ACK.S.W.1.1.1.1.0")}
	for _, c := range []struct {
		pattern string
		message subs.Message
		want    forwarded
	}{
		{"_INBOX.a.*", delivery, 1},
		{"_INBOX.>", reply, 1},
		{"_INBOX.>", delivery, 0},
		{"_INBOX.*.*", delivery, 0},
	} {
		m := mailbox{step: &step.Context{}}
		var sent forwarded
		table := subs.NewTable(nil)
		table.Join(&sent)
		m.keep(table, c.pattern, 0)
		table.Route(to, &c.message)

		table.SetInterest(2, &subs.Interest{Pattern: c.pattern, Count: 1})
		m.interestChanged()
		if m.forward(); sent != c.want {
			t.Errorf("%s: a message on %s is sent %d times, want %d", c.pattern, c.message.Subject, sent, c.want)
		}
	}
}

// refuser is a subscriber that takes nothing.
type refuser struct{}

func (refuser) Deliver(*subs.Sub, *subs.Message) bool { return false }

func TestRepeatedSubscriptionsAreOneInbox(t *testing.T) {
	m := mailbox{step: &step.Context{}}
	var sent forwarded
	table, reply := subs.NewTable(nil), []byte("_INBOX.a")
	table.Join(&sent)
	for range 100 {
		m.keep(table, string(reply), 0)
	}
	table.Route(reply, &subs.Message{Subject: reply})
	table.SetInterest(2, &subs.Interest{Pattern: string(reply), Count: 1})
	m.interestChanged()
	if m.forward(); sent != 1 {
		t.Errorf("the reply is sent %d times", sent)
	}
}

func TestWorkDoesNotGrowWithTheSubscriptionsOfASubject(t *testing.T) {
	const replies, subscriptions = 100, 10_000
	m := mailbox{step: &step.Context{}}
	table, reply := subs.NewTable(nil), []byte("_INBOX.a")
	table.Join(new(forwarded))
	m.keep(table, string(reply), 0)
	for range replies {
		table.Route(reply, &subs.Message{Subject: reply})
	}
	for range subscriptions {
		table.Subscribe(&subs.Sub{Conn: 1, Receiver: refuser{}, Pattern: string(reply)})
	}
	table.SetInterest(2, &subs.Interest{Pattern: string(reply), Count: 1})
	m.interestChanged()
	before := table.Work()
	if m.forward(); table.Work()-before > subscriptions {
		t.Errorf("%d subscriptions are visited", table.Work()-before)
	}
}
