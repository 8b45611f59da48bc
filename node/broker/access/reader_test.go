package access

import (
	"fmt"
	"testing"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/node/auth"
	"weir/node/broker/subs"
)

// oneStream is a Host whose only stream is S. The embedded interface is nil.
type oneStream struct{ Host }

func (oneStream) CatalogIndex() uint64 { return 1 }

func (oneStream) ReadRules(_, stream string, subscriber *readrules.Subscriber) *readrules.Rules {
	if stream != "S" {
		return nil
	}
	return subscriber.Scope(&jsapi.StreamConfig{Name: "S", Subjects: []string{"s.>"}}, nil).Rules(nil)
}

func TestTheAllowListHoldsForAnyNumberOfConsumers(t *testing.T) {
	r := newPolicy(t, NATSClient, oneStream{}, auth.PermissionsConfig{Subscribe: auth.Rules{Allow: []string{"_INBOX.>", "s.open"}}}).reader

	for consumer := range readScopesMax + 1 {
		for _, c := range []struct {
			stream, stored string
			withheld       bool
		}{{"S", "s.secret", true}, {"S", "s.open", false}, {"_.hash.S", "s.secret", true}, {"_.hash.T", "t", false}, {"T", "t", false}} {
			m := subs.Message{To: []byte("_INBOX.1"), Subject: []byte(c.stored), Reply: fmt.Appendf(nil, "$JS.ACK.%s.c%d.1.1.1.1.0", c.stream, consumer)}
			if got := r.outsideAllowList(&m); got != c.withheld || len(r.scopes) > readScopesMax {
				t.Fatalf("%s with %s: withheld %v, with %d consumers remembered", c.stored, m.Reply, got, len(r.scopes))
			}
			if consumer == 0 && testing.AllocsPerRun(10, func() { r.outsideAllowList(&m) }) > 0 {
				t.Errorf("a further delivery with %s allocates", m.Reply)
			}
		}
	}
}
