package broker

import (
	"fmt"
	"slices"
	"time"

	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/step"
)

const (
	// sharedGroupsDelay is the time from a new member of a queue group to the search for shared groups. A search visits all members, so
	// each of them adds sharedGroupsDelayEach, which keeps searches to a small part of the server's time.
	sharedGroupsDelay     = 500 * time.Millisecond
	sharedGroupsDelayEach = 20 * time.Microsecond
	// sharedGroupsMax bounds the shared groups that the log names.
	sharedGroupsMax = 1024
)

// sharedGroupLog names in the log each queue group that has members in several accounts which get the same exported messages. In nats-server
// these members form one group. Here the group of each account gets every message, and nothing else would tell the operator.
type sharedGroupLog struct {
	step *step.Context
	// joined is set by the tables; see subs.Table.ReportJoins.
	joined bool
	// dueAt is the monotonic time of the next search, or 0 if none is due.
	dueAt int64
	// searched is the number of members that the last search has visited.
	searched int
	// logged holds the groups that the log has named. len(logged) <= sharedGroupsMax.
	logged map[exportedGroup]bool
}

type exportedGroup struct{ exporter, group string }

// tick searches the accounts a while after a group has gained a member, until the log is full.
func (l *sharedGroupLog) tick(accounts []*Account) {
	switch now := l.step.Mono; {
	case l.dueAt != 0 && l.dueAt <= now:
		l.joined, l.dueAt = false, 0
		l.search(accounts)
	case l.joined && l.dueAt == 0 && len(l.logged) < sharedGroupsMax:
		l.dueAt = now + int64(sharedGroupsDelay+time.Duration(l.searched)*sharedGroupsDelayEach)
	}
}

func (l *sharedGroupLog) search(accounts []*Account) {
	importers := map[*Account][]*subs.Table{}
	for _, a := range accounts {
		for _, i := range a.imported {
			// An account's imports are visited one after the other, so it can only be the last entry.
			if tables := importers[i.exporter]; len(tables) == 0 || tables[len(tables)-1] != a.routes {
				importers[i.exporter] = append(tables, a.routes)
			}
		}
	}

	l.searched = 0
	for _, exporter := range accounts {
		if len(importers[exporter]) == 0 {
			continue
		}
		for _, table := range append(slices.Clip(importers[exporter]), exporter.routes) {
			l.searched += table.Members()
		}
		for _, g := range exporter.routes.SharedGroups(exporter.name, importers[exporter]) {
			l.log(exporter.name, g)
		}
	}
}

func (l *sharedGroupLog) log(exporter string, g subs.SharedGroup) {
	key := exportedGroup{exporter, g.Name}
	if l.logged[key] || len(l.logged) == sharedGroupsMax {
		return
	}
	if l.logged == nil {
		l.logged = map[exportedGroup]bool{}
	}
	l.logged[key] = true

	l.step.Log(event.Warn, fmt.Sprintf("The accounts %q share the queue group %q for messages that account %q exports. Unlike in nats-server, "+
		"the group of each account gets every message, except for the deliveries of consumers. If only one member may get a message, "+
		"move all members into one account", g.Accounts, g.Name, exporter))
	if len(l.logged) == sharedGroupsMax {
		l.step.Log(event.Warn, fmt.Sprintf("The log has named %d shared queue groups, and names no further ones", sharedGroupsMax))
	}
}
