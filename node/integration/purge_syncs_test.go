package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/cost"
)

// An object store purges one small subject for each put, rename and delete. Purges that are large must still take a step each.
func TestSmallPurgesShareAStepAndASync(t *testing.T) {
	const purges = 20
	for _, c := range []struct {
		name, filter string
		messages     int
		large        bool
	}{
		{name: "small subjects", filter: "s.%d", messages: 3},
		{name: "large subjects", filter: "s.%d", messages: int(cost.Slice / cost.RemoveMessage), large: true},
		{name: "patterns", filter: "*.%d", messages: 3, large: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLockstep(t, 1, "")
			l.fill(purges*c.messages, purges)
			client, before := l.caller(0), l.appends()

			var burst strings.Builder
			for i := range purges {
				body := fmt.Sprintf(`{"filter":"`+c.filter+`"}`, i)
				fmt.Fprintf(&burst, "PUB $JS.API.STREAM.PURGE.S %s %d\r\n%s\r\n", client.inbox, len(body), body)
			}
			client.rig.send(client.id, burst.String())
			l.await(func() bool {
				return strings.Count(client.received(), fmt.Sprintf(`"purged":%d}`, c.messages)) == purges
			})

			if appends := l.appends() - before; c.large != (appends > 1) {
				t.Errorf("%d purges take %d appends to the log", purges, appends)
			}
		})
	}
}
