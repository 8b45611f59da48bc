package invariant

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/replica"
	"weir/node/storage"
	"weir/spec/ident"
)

// A disk can report an append as durable and lose it without a trace: it lies about syncs, loses or misdirects a write, or the newest
// append is corrupted before a later one vouches for it. The server cannot detect that, and no majority protocol tolerates it at all times:
// an entry committed by this server and one other is left on a single disk. A simulated disk therefore loses data only if the other servers
// can compensate, and keeps it otherwise:
//
//   - every entry that it had acknowledged is on the disks of a majority without it;
//   - a majority without it has voted as it had, or is in a later term: nobody else can win the term of a forgotten vote.

// MayForget reports whether the other servers can compensate for everything that is silently missing from image. The
// identity file must be intact, because only an operator could restore it.
func (m *Monitor) MayForget(image *memfs.FS) bool {
	if !bytes.Equal(identityOn(image), identityOn(m.Disk.Crash(memfs.KeepAll, 0))) {
		return false
	}
	found, err := m.ScanLog(image)
	if err != nil {
		return false
	}
	for _, key := range slices.SortedFunc(maps.Keys(m.checker.ledgers.logs), compareKeys) {
		if key.machine != m.Index || key.wipes != m.Wipes || lossDetected(image, &found, key.group) {
			continue
		}
		var now wal.Group
		if i := slices.IndexFunc(found.Groups, func(g wal.Group) bool { return g.ID == key.group }); i >= 0 {
			now = found.Groups[i]
		}
		for _, seen := range m.checker.raft.seen {
			if s := seen[key.group]; s != nil && !m.checker.compensated(m, s.members, forgotten{key.group, m.checker.ledgers.logs[key], &now}) {
				return false
			}
		}
	}
	return true
}

// identityOn returns the contents of the identity file, or nil if there is none.
func identityOn(disk *memfs.FS) []byte {
	data, err := vfs.ReadFile(disk, Dir+"/"+storage.IdentityFile)
	if err != nil {
		return nil
	}
	return data
}

func compareKeys(a, b ledgerKey) int {
	return cmp.Or(a.machine-b.machine, cmp.Compare(a.wipes, b.wipes), cmp.Compare(a.group, b.group))
}

// lossDetected reports whether a server that starts on image notices that it has lost data of a group.
func lossDetected(image *memfs.FS, found *wal.Recovered, group ident.Group) bool {
	if slices.ContainsFunc(found.Damaged, func(d wal.Damage) bool { return d.Group == group }) {
		return true
	}
	if slices.ContainsFunc(found.Groups, func(g wal.Group) bool { return g.ID == group }) {
		return false
	}
	return found.Incomplete || len(image.Files(Dir+"/"+storage.GroupDir(group))) > 0
}

// forgotten holds a group's log before and after a silent loss.
type forgotten struct {
	group ident.Group
	had   *ledger
	has   *wal.Group
}

// compensated reports whether a majority of the members, without m, has the entries and the vote that m has lost.
func (ch *Checker) compensated(m *Monitor, members []replica.Member, f forgotten) bool {
	index, term := f.had.lastSynced()
	entry := index > 0 && !holdsEntry(f.has, index, term)
	hard, now := f.had.hard, f.has.HardState
	vote := hard.Term > now.Term || hard.Term == now.Term && hard.Vote != now.Vote
	if !entry && !vote {
		return true
	}

	own := func(member replica.Member) bool {
		at, seen := ch.servers[member.Server]
		return seen && at == m.Index && ch.disks[member.Server] == m.Wipes
	}
	othersHave := func(has func(*ledger) bool) bool {
		return isQuorum(members, func(member replica.Member) bool {
			at, seen := ch.servers[member.Server]
			l := ch.ledgers.logs[ledgerKey{at, ch.disks[member.Server], f.group}]
			return seen && !own(member) && l != nil && !ch.machines[at].Rotten && has(l)
		})
	}
	theEntry := func(l *ledger) bool { return l.holds(index, term) }
	theVote := func(l *ledger) bool {
		return l.hard.Term > hard.Term || l.hard.Term == hard.Term && (hard.Vote == 0 || l.hard.Vote == hard.Vote)
	}
	return !hasVoter(members, own) || (!entry || othersHave(theEntry)) && (!vote || othersHave(theVote))
}

// lastSynced is the newest entry that is durable.
func (l *ledger) lastSynced() (index, term uint64) {
	for i := len(l.entries) - 1; i >= 0; i-- {
		if l.entries[i].synced {
			return l.base + uint64(i) + 1, l.entries[i].term
		}
	}
	return l.base, 0
}

// holdsEntry reports whether a log has an entry, or a checkpoint that covers it.
func holdsEntry(g *wal.Group, index, term uint64) bool {
	if index <= g.Compact {
		return true
	}
	for i := range g.Entries {
		if e := &g.Entries[i]; e.Index == index {
			return e.Term == term
		}
	}
	return false
}

// forget notes how far each log reached before a silent loss, and clears the ledgers of groups that are lost altogether.
func (m *Monitor) forget(found *wal.Recovered) {
	if !m.Forgot {
		return
	}
	for key, l := range m.checker.ledgers.logs { // order-free: changes each by itself
		if key.machine != m.Index || key.wipes != m.Wipes {
			continue
		}
		last, _ := l.lastSynced()
		l.beforeLoss = max(l.beforeLoss, last)
		if !lossDetected(m.Disk, found, key.group) && !slices.ContainsFunc(found.Groups, func(g wal.Group) bool { return g.ID == key.group }) {
			*l = ledger{beforeLoss: l.beforeLoss}
		}
	}
}
