package reload

import (
	"fmt"
	"slices"

	"weir/node/auth"
	"weir/sim/internal/scenario"
)

// The porter serves the lodge. Reloads grant, change and withdraw its allow_responses between a request and the responses. The newest limit
// counts, and a withdrawal ends the right to answer the open requests for good.

const (
	porter = "porter"
	lodge  = "lodge.ask"
	// lodgeReplies begins the reply subjects of the requests to the lodge.
	lodgeReplies = "lodge.reply."
	// porterAttempts is how often the porter responds to each request, which is more than any reload allows.
	porterAttempts = 3
)

func (p powers) porterRules() auth.PermissionsConfig {
	rules := auth.PermissionsConfig{Publish: auth.Rules{Allow: []string{lodge}}}
	if p.responses > 0 {
		rules.Responses = &auth.Responses{Max: p.responses}
	}
	return rules
}

func (l *ledger) respondAcrossReloads() {
	defer func() { l.porterBusy = false }()
	if l.keeper.Connection() == 0 || l.porter.Connection() == 0 {
		return
	}

	l.inboxes++
	r := l.World.Key().Rand("porter", uint64(l.inboxes))
	reply, arrived := fmt.Sprint(lodgeReplies, l.inboxes), 0
	flush := l.flusher(l.keeper, l.porter)
	l.keeper.Subscribe(reply, reply, func(*scenario.Answer) { arrived++ })
	l.porter.Subscribe(lodge, lodge, func(*scenario.Answer) {})

	// The request comes after the first reload.
	var limits []int
	for i := range r.Between(1, 3) {
		limits = append(limits, r.Below(porterAttempts))
		if !l.reloadResponses(limits[i]) || !flush(l.porter) {
			return
		}
		if i == 0 {
			l.keeper.Publish(scenario.Request{Subject: lodge, Reply: reply})
		}
		if !flush(l.keeper) {
			return
		}
	}

	for range porterAttempts {
		l.porter.Publish(scenario.Request{Subject: reply})
	}
	want := limits[len(limits)-1]
	if slices.Contains(limits, 0) {
		want = 0
	}
	const format = "%d responses of the porter have arrived, want %d after reloads with the limits %v"
	switch flushed := flush(l.porter, l.keeper); {
	case arrived > want:
		l.Wrong("reload-permits", format, arrived, want, limits)
	case arrived < want && flushed:
		l.Wrong("reload-denies", format, arrived, want, limits)
	}
}

// reloadResponses changes the porter's limit, and reports whether its server has loaded that. A paused server does not.
func (l *ledger) reloadResponses(limit int) bool {
	server := l.porter.Server()
	before := len(l.loads[server])
	l.powers.responses = limit
	l.World.Reload(server)
	return len(l.loads[server]) > before
}
