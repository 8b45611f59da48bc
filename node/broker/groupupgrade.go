package broker

import (
	"fmt"
	"slices"
	"time"

	"weir/model/rules"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/step"
)

const (
	// renamingTime is how long messages for the former names of importers' queue groups are still expected from other servers and links.
	renamingTime = 2 * time.Second
	// sharedGroupsDelay is the time from a new member of a queue group to the search for shared groups. A search walks whole tables, so
	// each subscription in them adds sharedGroupsDelayEach, which keeps searches to a small part of the server's time.
	sharedGroupsDelay     = 500 * time.Millisecond
	sharedGroupsDelayEach = 20 * time.Microsecond
	// sharedGroupsMax bounds the shared groups that the log names.
	sharedGroupsMax = 1024
)

// groupUpgrade takes the queue groups of a server through rules.QueueGroupsPerAccount. A group whose members had one name on old servers and
// another on new ones would get its messages twice, so the names change only when no old server is left. Until then, the log tells the
// operator which groups the change will affect.
//
//	SharedGroups -> RenamedGroups -> SeparateGroups
//
// A cluster without JetStream stores no version, so it returns to SharedGroups when an old server connects.
type groupUpgrade struct {
	step  *step.Context
	scope subs.GroupScope
	// dueAt is the monotonic time of the next search in SharedGroups, and that at which RenamedGroups ends. It is 0 if neither is due.
	dueAt int64
	// searched is the number of subscriptions that the last search has walked.
	searched int
	// logged holds the groups that the log has named. len(logged) <= sharedGroupsMax.
	logged map[exportedGroup]bool
}

type exportedGroup struct{ exporter, group string }

// FollowVersion tells the broker the cluster version that applies to core NATS. It is called in each step, before Tick.
func (b *Broker) FollowVersion(v rules.Version) {
	b.version = v
	b.groups.follow(v, b.accounts)
}

func (u *groupUpgrade) follow(v rules.Version, accounts []*Account) {
	now, separate := u.step.Mono, v.Has(rules.QueueGroupsPerAccount)
	due := u.dueAt != 0 && u.dueAt <= now

	switch state := u.scope.State; {
	case state != subs.SharedGroups && !separate:
		u.scope, u.dueAt = subs.GroupScope{State: subs.SharedGroups, Joined: true}, 0
		renameGroups(accounts)
	case state == subs.SharedGroups && separate:
		u.scope, u.dueAt, u.logged = subs.GroupScope{State: subs.RenamedGroups}, now+int64(renamingTime), nil
		renameGroups(accounts)
	case state == subs.RenamedGroups && due:
		u.scope.State, u.dueAt = subs.SeparateGroups, 0
	case state == subs.SharedGroups && due:
		u.scope.Joined, u.dueAt = false, 0
		u.logSharedGroups(accounts)
	}

	if u.scope.Joined && u.dueAt == 0 {
		u.dueAt = now + int64(sharedGroupsDelay+time.Duration(u.searched)*sharedGroupsDelayEach)
	}
}

func renameGroups(accounts []*Account) {
	for _, a := range accounts {
		a.routes.RenameGroups()
	}
}

func (u *groupUpgrade) logSharedGroups(accounts []*Account) {
	importers := map[*Account][]*subs.Table{}
	for _, a := range accounts {
		for _, i := range a.imported {
			// An account's imports are visited one after the other, so it can only be the last entry.
			if tables := importers[i.exporter]; len(tables) == 0 || tables[len(tables)-1] != a.routes {
				importers[i.exporter] = append(tables, a.routes)
			}
		}
	}

	u.searched = 0
	for _, exporter := range accounts {
		if len(importers[exporter]) == 0 {
			continue
		}
		for _, table := range append(slices.Clip(importers[exporter]), exporter.routes) {
			u.searched += table.Len()
		}
		for _, g := range exporter.routes.SharedGroups(exporter.name, importers[exporter]) {
			u.log(exporter.name, g)
		}
	}
}

func (u *groupUpgrade) log(exporter string, g subs.SharedGroup) {
	key := exportedGroup{exporter, g.Name}
	if u.logged[key] || len(u.logged) == sharedGroupsMax {
		return
	}
	if u.logged == nil {
		u.logged = map[exportedGroup]bool{}
	}
	u.logged[key] = true

	u.step.Log(event.Warn, fmt.Sprintf("The accounts %q share the queue group %q for messages that account %q exports. From cluster version %d on, "+
		"the group of each account gets every message, except for the deliveries of consumers. If only one member may get a message, "+
		"move all members into one account before the upgrade is finalized", g.Accounts, g.Name, exporter, rules.QueueGroupsPerAccount))
	if len(u.logged) == sharedGroupsMax {
		u.step.Log(event.Warn, fmt.Sprintf("The log has named %d shared queue groups, and names no further ones", sharedGroupsMax))
	}
}
