package reload

import "testing"

// In each case user 1 has subscribed at 10, user 0 publishes at 30, and the outcome is known at 40.
func TestJudge(t *testing.T) {
	denied := [subjects]bool{true}
	mute, blind, removed := [users]grant{{denyPublish: denied}}, [users]grant{1: {denySubscribe: denied}}, [users]grant{{removed: true}}
	moved := [users]grant{{account: partner}}
	for _, c := range []struct {
		name, want              string
		loads                   []load
		subject, sent           int
		refusal                 string
		arrives, closed, stored bool
	}{
		{name: "permitted and received", arrives: true},
		{name: "permitted and missing", want: "reload-denies"},
		{name: "published after a denial", want: "reload-permits", loads: []load{{at: 20, grants: mute}}, arrives: true},
		{name: "seen after a denial", want: "reload-permits", loads: []load{{at: 20, grants: blind}}, arrives: true},
		{name: "denied on the way and received", loads: []load{{at: 35, grants: blind}}, arrives: true},
		{name: "denied on the way and missing", loads: []load{{at: 35, grants: blind}}},
		{name: "subscription ended by an earlier denial", loads: []load{{at: 15, grants: blind}, {at: 20}}},
		{name: "wildcard ended by an earlier denial", want: "reload-denies", loads: []load{{at: 15, grants: blind}, {at: 20}}, subject: wildcard},
		{name: "removed and served", want: "reload-keeps-user", loads: []load{{at: 20, grants: removed}}},
		{name: "removed and closed", loads: []load{{at: 20, grants: removed}}, closed: true},
		{name: "closed for no reason", want: "reload-disconnects", arrives: true, closed: true},
		{name: "moved and closed", loads: []load{{at: 20, grants: moved}}, closed: true},
		{name: "received from another account", want: "reload-permits", loads: []load{{at: 20, grants: moved}}, arrives: true},
		{name: "imported and received", loads: []load{{at: 20, grants: moved}}, subject: wildcard, sent: imported, arrives: true},
		{name: "imported and missing", want: "reload-denies", loads: []load{{at: 20, grants: moved}}, subject: wildcard, sent: imported},
		{name: "stored in its own account", arrives: true, stored: true},
		{name: "stored in another account", want: "reload-permits", loads: []load{{at: 20, grants: moved}}, stored: true},
		{name: "denied and refused", loads: []load{{at: 20, grants: mute}}, refusal: `Publish to "reload.0"`},
		{name: "refused for another subject", want: "reload-denies", loads: []load{{at: 20, grants: mute}}, refusal: `Publish to "reload.1"`},
		{name: "refused for another action", want: "reload-denies", loads: []load{{at: 20, grants: mute}}, refusal: `Subscription to "reload.0"`},
	} {
		m := &message{act: act{at: 30}, subject: c.sent}
		sub := &subscription{act: act{user: 1, at: 10}, subject: c.subject, due: []arrival{{m, 40}}}
		if c.arrives {
			sub.received = sub.due
		}
		r := record{loads: [][]load{append([]load{{}}, c.loads...)}, subscriptions: []*subscription{sub}, pings: []ping{{m.act, 40, !c.closed, false}}}
		if c.stored {
			r.stored[shop] = sub.due
		}
		if c.refusal != "" {
			r.refusals = []refusal{{act: m.act, until: 40, text: c.refusal}}
		}

		got := ""
		r.judge(func(_ int64, class, _ string, _ ...any) { got += class })
		if got != c.want {
			t.Errorf("%s: found %q, want %q", c.name, got, c.want)
		}
	}
}

// In each case user 0 asks at 30, and has the answer at 40. A load denies it the first subject.
func TestJudgeReads(t *testing.T) {
	blind := [users]grant{{denySubscribe: [subjects]bool{true}}}
	for _, c := range []struct {
		name, want string
		deniedAt   int64
		selected   int
		granted    bool
	}{
		{name: "denied and refused", deniedAt: 20},
		{name: "denied and granted", want: "reload-permits", deniedAt: 20, granted: true},
		{name: "partly denied and refused", deniedAt: 20, selected: wildcard},
		{name: "partly denied and granted", want: "reload-permits", deniedAt: 20, selected: wildcard, granted: true},
		{name: "another subject granted", deniedAt: 20, selected: 1, granted: true},
		{name: "another subject refused", want: "reload-denies", deniedAt: 20, selected: 1},
		{name: "denied on the way and granted", deniedAt: 35, granted: true},
		{name: "denied on the way and refused", deniedAt: 35},
		{name: "refused before the denial", want: "reload-denies", deniedAt: 50, selected: wildcard},
	} {
		r := record{
			loads: [][]load{{{}, {at: c.deniedAt, grants: blind}}},
			reads: []read{{act: act{at: 30}, until: 40, selected: c.selected, granted: c.granted}},
		}
		got := ""
		r.judge(func(_ int64, class, _ string, _ ...any) { got += class })
		if got != c.want {
			t.Errorf("%s: found %q, want %q", c.name, got, c.want)
		}
	}
}
