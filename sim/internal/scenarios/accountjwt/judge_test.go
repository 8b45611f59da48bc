package accountjwt

import "testing"

// In each case a user of account 0 publishes to its stream in second 30, and the scoped user of account 1 subscribes on the same server.
// Both have logged in in second 10, and send a PING in second 40.
func TestJudge(t *testing.T) {
	at := func(seconds int64, exporter, importer account) []load {
		return []load{{at: seconds * second, accounts: [accounts]*account{&exporter, &importer}}}
	}
	pinged := func(seconds int64) ping { return ping{sentAt: seconds * second, answeredAt: seconds*second + 1} }
	unexported := account{exports: [channels]export{stream: {removed: true}}}
	deactivated := account{exports: [channels]export{stream: {revoked: 20}}}
	reactivated := account{imports: [channels]imported{stream: {token: activation{issued: 21}}}}

	for _, c := range []struct {
		name, want string
		loads      []load
		arrivals   int
		// closed ends the subscriber's connection before its PING. crowded gives it a second connection, which is as old.
		closed, crowded bool
	}{
		{name: "imported and received", arrivals: 1},
		{name: "imported and missing", want: "jwt-denies"},
		{name: "received twice", want: "jwt-misdelivers", arrivals: 2},
		{name: "export removed and received", want: "jwt-crosses", loads: at(20, unexported, account{}), arrivals: 1},
		{name: "export removed and missing", loads: at(20, unexported, account{})},
		{name: "export removed on the way and received", loads: at(31, unexported, account{}), arrivals: 1},
		{name: "export removed on the way and missing", loads: at(31, unexported, account{})},
		{name: "activation revoked", want: "jwt-crosses", loads: at(25, deactivated, account{}), arrivals: 1},
		{name: "activation issued after the revocation", loads: at(25, deactivated, reactivated), arrivals: 1},
		{name: "deaf and received", want: "jwt-permits", loads: at(5, account{}, account{role: role{deaf: true}}), arrivals: 1},
		{name: "revoked before the login", want: "jwt-admits", loads: at(5, account{}, account{allRevoked: 5}), closed: true},
		{name: "revoked and served", want: "jwt-keeps-user", loads: at(35, account{}, account{allRevoked: 35}), arrivals: 1},
		{name: "expired and served", want: "jwt-keeps-user", loads: at(20, account{}, account{expires: 35}), arrivals: 1},
		{name: "new role and served", want: "jwt-keeps-user", loads: at(20, account{}, account{role: role{mute: true}}), arrivals: 1},
		{name: "revoked and closed", loads: at(20, account{}, account{allRevoked: 20}), closed: true},
		{name: "closed for no reason", want: "jwt-disconnects", closed: true},
		{name: "closed under a limit", loads: at(20, account{}, account{connections: 1}), closed: true},
		{name: "over a limit", want: "jwt-exceeds-limit", loads: at(35, account{}, account{connections: 1}), arrivals: 1, crowded: true},
	} {
		publisher := &connection{login: &login{}, dialedAt: 9 * second, pings: []ping{pinged(10), pinged(30), pinged(40)}, pongs: 3}
		subscriber := &connection{
			login: &login{credentials: credentials{account: 1, user: scopedUser}}, dialedAt: 9 * second,
			pings: []ping{pinged(10), pinged(40)}, pongs: 2,
		}
		if c.closed {
			subscriber.pongs = 1
			subscriber.lostAt = 21 * second
		}
		m := &message{from: publisher, channel: stream, sentAt: 30 * second, ping: 1, arrivals: []arrival{{to: publisher, at: 31 * second}}}
		for range c.arrivals {
			m.arrivals = append(m.arrivals, arrival{to: subscriber, at: 32 * second})
		}
		r := record{
			loads:       [][]load{append(at(0, account{}, account{}), c.loads...)},
			connections: []*connection{publisher, subscriber},
			messages:    []*message{m},
		}
		if c.crowded {
			twin := *subscriber
			r.connections = append(r.connections, &twin)
			m.arrivals = append(m.arrivals, arrival{to: &twin, at: 32 * second})
		}

		first := ""
		r.judge(func(_ int64, class, _ string, _ ...any) {
			if first == "" {
				first = class
			}
		})
		if first != c.want {
			t.Errorf("%s: found %q, want %q", c.name, first, c.want)
		}
	}
}
