package subs

import "testing"

func TestOnlyStreamsAndImportedServicesAreAnnouncedAsStored(t *testing.T) {
	for _, c := range []struct {
		name           string
		sub            Sub
		imports, wants bool
	}{
		{name: "a stream", sub: Sub{Pattern: "a.b", Home: true}, wants: true},
		{name: "a stream of an importing account", sub: Sub{Pattern: "a.b", Home: true}, imports: true, wants: true},
		{name: "a stream behind another link", sub: Sub{Pattern: StoredPrefix + "a.b", Conn: 1, Link: true, Origin: "site"}, wants: true},
		{name: "a client", sub: Sub{Pattern: "a.b", Conn: 1}},
		{name: "a client that poses as a stream", sub: Sub{Pattern: StoredPrefix + "a.b", Conn: 1}},
		{name: "a hub", sub: Sub{Pattern: "a.b", Conn: 1, Link: true, Home: true, Upstream: true, Origin: "hub"}},
		{name: "the hub of an importing account", sub: Sub{Pattern: "a.b", Conn: 1, Link: true, Home: true, Upstream: true, Origin: "hub"}, imports: true},
	} {
		linked := newTable(1)
		link := newRecorder(9, false)
		linked.Leafs.Link(&link.link)
		subscribed := linked
		if c.imports {
			subscribed = newTable(2)
			subscribed.Import(StreamImport{From: linked, Names: renaming(t, "a.>", "a.>")})
		}

		c.sub.Receiver = &inbox{}
		subscribed.Subscribe(&c.sub)
		if got := link.known[StoredPrefix+"a.b "] > 0; got != c.wants {
			t.Errorf("for %s, the link knows %v", c.name, link.known)
		}
		subscribed.Unsubscribe(&c.sub)
		if len(link.known) > 0 {
			t.Errorf("after the end of %s, the link knows %v", c.name, link.known)
		}
	}
}

func TestTheAliasesOfStreamsFollowTheMappings(t *testing.T) {
	prefixed := func(prefix string) Aliases {
		return func(pattern string) []string { return []string{prefix + pattern} }
	}
	table := newTable(1)
	table.Leafs.SetAliases(prefixed("old."))
	all := []*Sub{
		{Pattern: "here", Home: true},
		{Pattern: StoredPrefix + "beyond", Conn: 1, Link: true, Origin: "site"},
		{Pattern: StoredPrefix + "own", Conn: 9, Link: true, Origin: "9"},
		{Pattern: "listener", Conn: 2},
	}
	for _, s := range all {
		s.Receiver = &inbox{}
		table.Subscribe(s)
	}
	link := newRecorder(9, false)
	table.Leafs.Link(&link.link)
	table.Leafs.AnnounceInitial(&link.link, 100)
	check := func(current string) {
		t.Helper()
		for _, prefix := range []string{"old.", "new."} {
			for pattern, stored := range map[string]bool{"here": true, "beyond": true, "own": false, "listener": false} {
				if got := link.known[StoredPrefix+prefix+pattern+" "] > 0; got != (stored && prefix == current) {
					t.Errorf("with the alias %q, %s is announced: %t", current, prefix+pattern, got)
				}
			}
		}
	}

	check("old.")
	table.Leafs.SetAliases(nil)
	check("")
	table.Leafs.SetAliases(prefixed("old."))
	table.Leafs.SetAliases(prefixed("new."))
	check("new.")
	for _, s := range all {
		table.Unsubscribe(s)
	}
	if len(link.known) > 0 {
		t.Errorf("without subscriptions, the link knows %v", link.known)
	}
}
