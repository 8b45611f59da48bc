package session

import (
	"slices"
	"testing"

	"weir/node/auth"
	"weir/node/broker/msgtrace"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/transport/wire"
)

// TestAddressesInTheFirstInfoAreNotDialed matters because that INFO precedes TLS, and dialed servers get the credentials.
func TestAddressesInTheFirstInfoAreNotDialed(t *testing.T) {
	s := newEnd(t, "SPOKE", &event.Uplink{Account: auth.GlobalAccount}).session
	s.Handle(&wire.Op{Kind: wire.KindInfo, Args: []byte(`{"leafnode_urls":["forged:7422"]}`)})
	if order := s.Take().Leaf; order != nil && len(order.URLs) > 0 {
		t.Errorf("the first INFO adds %v", order.URLs)
	}
	s.Handle(&wire.Op{Kind: wire.KindInfo, Args: []byte(`{"connect_info":true,"leafnode_urls":["hub:7422"]}`)})
	if order := s.Take().Leaf; order == nil || !slices.Equal(order.URLs, []string{"hub:7422"}) {
		t.Errorf("the second INFO orders %+v", order)
	}
}

func TestTraceReportsObeyTheDenyListOfALink(t *testing.T) {
	hub, spoke := newEnd(t, "HUB", nil), newEnd(t, "SPOKE", &event.Uplink{Account: auth.GlobalAccount, DenyImports: []string{"payroll.>"}})
	table := spoke.Table(auth.GlobalAccount)
	var reports []string
	table.Tracing.Publish = func(trace *msgtrace.Trace) { reports = append(reports, trace.Dest) }
	table.Subscribe(&subs.Sub{Receiver: spoke, Pattern: "a"})
	settle(t, hub, spoke)
	for _, dest := range []string{"payroll.x", "$KV.bucket.key", "traces"} {
		spoke.session.Handle(&wire.Op{Kind: wire.KindPub, Subject: []byte("a"), Header: []byte("NATS/1.0\r\nNats-Trace-Dest: " + dest + "\r\n\r\n")})
	}
	if !slices.Equal(reports, []string{"traces"}) || len(spoke.got) != 3 {
		t.Errorf("reports go to %q, and %d of 3 messages arrive", reports, len(spoke.got))
	}
}

func TestOnlyADuplicateCountsAsAReplacement(t *testing.T) {
	for text, want := range map[string]bool{"'Duplicate Remote LeafNode Connection'": true, "'Stale Connection'": false} {
		hub, spoke := newEnd(t, "HUB", nil), newEnd(t, "SPOKE", &event.Uplink{Account: auth.GlobalAccount})
		settle(t, hub, spoke)
		spoke.session.Handle(&wire.Op{Kind: wire.KindErr, Args: []byte(text)})
		order := spoke.session.Take().Leaf
		if got := order != nil && order.Replaced; got != want {
			t.Errorf("after the error %s, replaced is %t", text, got)
		}
	}
}
