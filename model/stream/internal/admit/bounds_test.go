package admit

import (
	"testing"

	"weir/model/jsapi"
)

// TestRecordsAroundTheirBound tries every way into a stream. Only file streams have the bound.
func TestRecordsAroundTheirBound(t *testing.T) {
	payload := make([]byte, recordBytesMax+1)
	ways := []struct {
		name  string
		check func(*Checker, *Message) *jsapi.Error
	}{
		{"publish", func(c *Checker, p *Message) *jsapi.Error { _, err := c.Screen(p); return err }},
		{"batch", func(c *Checker, p *Message) *jsapi.Error { return c.Atomic(p, &Batch{}) }},
		{"restore", (*Checker).Storable},
		{"mirror", (*Checker).Copy},
		{"source", (*Checker).Sourced},
		{"schedule", (*Checker).Fired},
	}
	for _, storage := range []string{"file", "memory"} {
		c := newChecker(t, `"storage":"`+storage+`"`)
		for _, text := range []string{"b", "b,Msg-Id: new"} {
			for n := uint64(recordBytesMax - 1); n <= recordBytesMax+1; n++ {
				for _, way := range ways {
					p := parse(text)
					p.Payload = payload[:n-c.index.Accounted(len(p.Subject), p.Size())]
					err := way.check(c, p)
					if fits := n <= recordBytesMax || storage == "memory"; (err == nil) != fits || !fits && err.Description != reasonTooLarge {
						t.Errorf("%s of %q with %d bytes in %s storage: %v", way.name, text, n, storage, err)
					}
				}
			}
		}
	}
}
