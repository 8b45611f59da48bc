package access

import (
	"fmt"
	"testing"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/node/auth"
	"weir/node/broker/subs"
)

// oneStream is a Host whose only stream is S. The embedded interface is nil.
type oneStream struct{ Host }

func (oneStream) CatalogIndex() uint64 { return 1 }

func (oneStream) AllowListsBind() bool { return true }

func (oneStream) RulesScale() consumer.Scale { return 0 }

func (oneStream) ReadRules(_, stream string, subscriber *readrules.Subscriber) *readrules.Rules {
	if stream != "S" {
		return nil
	}
	return subscriber.Scope(&jsapi.StreamConfig{Name: "S", Subjects: []string{"s.>"}}, readrules.Cluster{}).Rules()
}

func TestTheAllowListHoldsForAnyNumberOfConsumers(t *testing.T) {
	r := newPolicy(t, NATSClient, oneStream{}, auth.PermissionsConfig{Subscribe: auth.Rules{Allow: []string{"_INBOX.>", "s.open"}}}).reader

	for consumer := range readScopesMax + 1 {
		for _, c := range []struct {
			stream, stored string
			withheld       bool
		}{{"S", "s.secret", true}, {"S", "s.open", false}, {"_.hash.S", "s.secret", true}, {"_.hash.T", "t", true}, {"T", "$KV.b.t", false}} {
			m := subs.Message{To: []byte("_INBOX.1"), Subject: []byte(c.stored), Reply: fmt.Appendf(nil, "$JS.ACK.%s.c%d.1.1.1.1.0", c.stream, consumer)}
			if got := r.hides(&m, ""); got != c.withheld || len(r.scopes) > readScopesMax {
				t.Fatalf("%s with %s: withheld %v, with %d consumers remembered", c.stored, m.Reply, got, len(r.scopes))
			}
			if consumer == 0 && testing.AllocsPerRun(10, func() { r.hides(&m, "") }) > 0 {
				t.Errorf("a further delivery with %s allocates", m.Reply)
			}
		}
	}
}

func TestADenyRuleHidesOnlyTheDeliveriesOfItsOwnAccount(t *testing.T) {
	r := newPolicy(t, NATSClient, oneStream{}, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"s.secret"}}}).reader
	for _, c := range []struct {
		m      subs.Message
		hidden bool
	}{
		{hidden: true}, {m: subs.Message{Origin: []byte("site")}, hidden: true}, {m: subs.Message{Exported: true}}, {m: subs.Message{Imported: true}},
	} {
		c.m.To, c.m.Subject, c.m.Reply = []byte("deliveries"), []byte("s.secret"), []byte("$JS.ACK.S.c.1.1.1.1.0")
		if got := r.hides(&c.m, ""); got != c.hidden {
			t.Errorf("%+v: hidden = %t", c.m, got)
		}
	}
}

// The scope of a consumer is remembered by the start of its ack subjects, which a leaf node can choose freely.
func TestAMalformedAckSubjectLiftsNoRules(t *testing.T) {
	r := newPolicy(t, NATSClient, oneStream{}, auth.PermissionsConfig{Subscribe: auth.Rules{Allow: []string{"_INBOX.>", "s.open"}}}).reader
	m := subs.Message{To: []byte("_INBOX.1"), Subject: []byte("s.secret"), Reply: []byte("$JS.ACK.S.c.x.x.x.x.x")}
	r.hides(&m, "")

	m.Reply = []byte("$JS.ACK.S.c.1.1.1.1.0")
	if !r.hides(&m, "") {
		t.Error("the real delivery is shown")
	}
}
