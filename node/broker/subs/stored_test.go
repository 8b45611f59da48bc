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
