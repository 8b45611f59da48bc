package subs

import (
	"slices"
	"testing"

	"weir/spec/ident"
)

func TestOnlyTheClosestSubscriptionsBelongToTheReader(t *testing.T) {
	inbox := []byte("_INBOX.abc.1")
	var r Result
	for server, patterns := range [][]string{1: {">"}, 2: {"_INBOX.>", "_INBOX.abc.*"}, 3: {"_INBOX.abc.*"}} {
		for _, pattern := range patterns {
			r.Remotes = append(r.Remotes, &Sub{Pattern: pattern, remote: &remote{peer: ident.Server(server)}})
		}
	}
	r.Plain = []*Sub{{Pattern: "*.*.*"}}

	if servers, spelled := r.AppendClosest(nil, inbox); !slices.Equal(servers, []ident.Server{2, 3}) || spelled != len("_INBOX.abc.") {
		t.Errorf("the servers %v spell out %d bytes", servers, spelled)
	}
	for server := range ident.Server(5) {
		if got := r.Overhears(inbox, server); got != (server == 1) {
			t.Errorf("Overhears returns %t for server %d", got, server)
		}
	}
	r.Groups = []Group{{}}
	if r.Overhears(inbox, 1) {
		t.Error("a server that may have a member of a queue group only overhears")
	}
}

func TestReaderOfAQueueGroupIsKnownFromOneMember(t *testing.T) {
	table, in, to := newTable(1), &inbox{}, []byte("jobs")
	in.sub(table, "observer", ">", "")
	for range 3 {
		in.sub(table, "worker", "jobs", "workers")
	}
	send(table, "jobs") // a subject is cached when it repeats
	send(table, "jobs")
	clear(table.Match(to).Groups[0].Members[1:]) // a look at these members of the cached result would panic

	if spelled, only := table.Reader(to); spelled != len(to) || only != 0 {
		t.Errorf("the reader spells out %d bytes, on server %d", spelled, only)
	}
}

func TestObserverIsNoReaderOfARequestWithoutASubscription(t *testing.T) {
	const subscriber, other = 1, 2
	for _, c := range []struct {
		pattern, reply string
		reads          bool
	}{
		{">", "_INBOX.abc", false},
		{"*.*", "_INBOX.abc", false},
		{"_INBOX.>", "_INBOX.abc", false},
		{"_INBOX_app.*", "_INBOX_app.abc", false},
		{">", "app.abc", false},
		{"_INBOX.a", "_INBOX.a", true},
		{"_INBOX", "_INBOX", true},
		{"_INBOX.abc.*", "_INBOX.abc.1", true},
		{"jobs.>", "jobs.1", true},
		{"*.jobs", "shop.jobs", true},
	} {
		table, reply := newTable(1), []byte(c.reply)
		beforehand := table.Spelled(other, reply)
		(&inbox{}).sub(table, "1", c.pattern, "")

		if got := table.HasReader(reply, table.Spelled(other, reply)); got != c.reads {
			t.Errorf("%s reads %s for another connection: %t", c.pattern, reply, got)
		}
		if !c.reads && table.HasReader(reply, beforehand) {
			t.Errorf("%s reads %s for an earlier request", c.pattern, reply)
		}
		if !table.HasReader(reply, table.Spelled(subscriber, reply)) {
			t.Errorf("%s does not read %s for its own connection", c.pattern, reply)
		}
	}
}

func TestWorkersWithAWildcardOutlastACloserObserver(t *testing.T) {
	const dispatcher = 2
	for _, c := range []struct {
		workers, reply string
		reads          bool
	}{
		{"work.*", "work.a", true},
		{"*.a", "work.a", true},
		{">", "work.a", false},
		{"_INBOX.abc.>", "_INBOX.abc.1", false},
	} {
		observed, later, reply := newTable(1), newTable(1), []byte(c.reply)
		(&inbox{}).sub(observed, "observer", c.reply, "")
		for _, table := range []*Table{observed, later} {
			(&inbox{}).sub(table, "worker", c.workers, "workers")
		}
		if got := later.HasReader(reply, observed.Spelled(dispatcher, reply)); got != c.reads {
			t.Errorf("%s reads %s after the observer has left: %t", c.workers, reply, got)
		}
	}
}

func TestWiderObserverDoesNotOutlastTheWorkers(t *testing.T) {
	const dispatcher = 2
	for _, c := range []struct{ workers, workersGroup, observer, observerGroup string }{
		{"work.a", "", "work.>", ""},
		{"work.a", "", "*.a", ""},
		{"work.a", "workers", "work.>", ""},
		{"work.*", "workers", "*.*", ""},
		{"work.a", "workers", "work.>", "audit"},
	} {
		table, reply := newTable(1), []byte("work.a")
		(&inbox{}).sub(table, "observer", c.observer, c.observerGroup)
		worker := (&inbox{}).sub(table, "worker", c.workers, c.workersGroup)
		spelled := table.Spelled(dispatcher, reply)
		if !table.HasReader(reply, spelled) {
			t.Errorf("%+v: the worker is no reader", c)
		}
		if table.Unsubscribe(worker); table.HasReader(reply, spelled) {
			t.Errorf("%+v: the observer would get the worker's messages", c)
		}
	}
}

func TestStreamOutlastsAnObserverOutsideInboxes(t *testing.T) {
	const dispatcher = 2
	for _, c := range []struct {
		captured, reply string
		reads           bool
	}{
		{"work.>", "work.a", true},
		{"_INBOX.>", "_INBOX.abc", false},
	} {
		table, reply := newTable(1), []byte(c.reply)
		(&inbox{}).sub(table, "stream", c.captured, "").Conn = 0 // a stream has no connection
		observer := (&inbox{}).sub(table, "observer", c.reply, "")
		spelled := table.Spelled(dispatcher, reply)
		table.Unsubscribe(observer)
		if got := table.HasReader(reply, spelled); got != c.reads {
			t.Errorf("a stream on %s reads %s after the observer has left: %t", c.captured, reply, got)
		}
	}
}
