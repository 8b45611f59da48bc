package reload

import "testing"

// In each case the teller has sent one pull request to server 0 at 30.
func TestOnlyAnInterruptedPullExplainsAWithheldDelivery(t *testing.T) {
	const line = `Access Violation - Subject "` + foreignKey + `" - a running consumer delivers`
	granted := load{at: 10, powers: powers{pull: true}}
	for _, c := range []struct {
		name   string
		loads  []load
		server int
		want   bool
	}{
		{name: "power taken after the request", loads: []load{granted, {at: 35}}, want: true},
		{name: "power taken before the request", loads: []load{granted, {at: 20}, {at: 35}}},
		{name: "power kept", loads: []load{granted}},
		{name: "power given back", loads: []load{granted, {at: 35}, {at: 40, powers: granted.powers}}},
		{name: "power never given", loads: []load{{at: 35}}},
		{name: "another server", loads: []load{granted, {at: 35}}, server: 1},
	} {
		r := record{loads: [][]load{c.loads, c.loads}, openPulls: []*act{{at: 30}}}
		if r.explainWithheld(c.server, "Access Violation - another rule") {
			t.Errorf("%s: the request explains another violation", c.name)
		}
		if got := r.explainWithheld(c.server, line); got != c.want {
			t.Errorf("%s: explained: %t, want %t", c.name, got, c.want)
		}
		if r.explainWithheld(c.server, line) {
			t.Errorf("%s: the request explains a second line", c.name)
		}
	}
}
