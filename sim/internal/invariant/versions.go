package invariant

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"weir/disk/checkpoint"
	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/command"
	"weir/model/meta"
	"weir/model/rules"
	"weir/node/event"
	"weir/sim/internal/plan"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// The checks of plans with mixed versions. Whatever the previous release cannot read (previous.go) must never reach a server of that
// release, nor a directory on which it would start, nor a log ahead of the raise. And no directory is raised while a member has only ever
// been old or held.

// The classes of violations.
const (
	commandTooNew = "command-too-new"
	formatTooNew  = "format-too-new"
	frameTooNew   = "frame-too-new"
)

// versions is what the checker knows about the raise.
type versions struct {
	// willing is the set of machines that have ever run today's server without a hold.
	willing uint64
	// formatRaised is set once any directory has been raised.
	formatRaised bool
	// raisedAt holds for each group the lowest index at which any log has had command.RaiseVersion, or 1 if the group began raised.
	raisedAt map[ident.Group]uint64
}

func (ch *Checker) mixed() bool { return len(ch.plan.Binaries) > 0 }

// PreviousOpens reports whether the previous release would start on the directory after a crash.
func (m *Machine) PreviousOpens(crash memfs.Strategy) bool {
	const name = Dir + "/format"
	text, err := vfs.ReadFile(m.Disk.CrashUnder([]string{name}, crash, 0), name)
	return errors.Is(err, fs.ErrNotExist) || previousOpens(string(text))
}

// checkStartedVersion sees a directory that was raised while it was opened.
func (m *Monitor) checkStartedVersion() {
	if m.checker.mixed() && !m.PreviousOpens(memfs.KeepAll) {
		m.checkFormatRaise()
	}
}

// checkFormatRaise is called when the machine raises its directory.
func (m *Monitor) checkFormatRaise() {
	ch := m.checker
	if ch.versions.formatRaised {
		return
	}
	ch.versions.formatRaised = true
	for _, member := range m.members() {
		if ch.versions.willing>>member.Index&1 == 0 {
			ch.Violate(formatTooNew, "node %d raises the format of its directory, although node %d has never allowed that", m.Index, member.Index)
		}
	}
}

// Runs sets Binary.
func (m *Monitor) Runs(binary string) {
	m.Binary = binary
	if m.Binary == plan.BinaryNew {
		m.checker.versions.willing |= 1 << m.Index
	}
}

// members returns the machines whose present disks this one has to consider: itself, and the members of its catalog or else the founders.
func (m *Monitor) members() []*Monitor {
	var catalog *meta.Machine
	if m.Node != nil {
		catalog = m.Catalog()
	}
	alone := m.Standalone || m.checker.world.Now() < m.checker.plan.Cluster.AloneMillis*1_000_000
	return slices.DeleteFunc(slices.Clone(m.checker.machines), func(other *Monitor) bool {
		switch {
		case other == m:
			return false
		case alone:
			return true
		case catalog == nil:
			return other.Index >= m.checker.plan.Nodes
		}
		known := catalog.Server(other.ID)
		return known == nil || known.Removed
	})
}

// checkSubmittedVersion checks a log operation that the server hands to its disk.
func (m *Monitor) checkSubmittedVersion(op *event.Op) {
	if !m.checker.mixed() {
		return
	}
	if op.Kind == event.RaiseFormat && op.Format > rules.Previous {
		m.checkFormatRaise()
	}
	m.noteBegunRaised(op)
	eachTooNew(op, func(group ident.Group, e *wal.Entry, what string, kind command.Kind) {
		ch, raisedAt := m.checker, m.checker.versions.raisedAt
		if kind == command.RaiseVersion && group == CatalogGroup && raisedAt[group] == 0 {
			m.checkMembersAreReady()
		}
		if kind == command.RaiseVersion && (raisedAt[group] == 0 || e.Index < raisedAt[group]) {
			raisedAt[group] = e.Index
		}
		switch where := fmt.Sprintf("entry %d of group %d on node %d holds %s", e.Index, group, m.Index, what); {
		case m.Binary == plan.BinaryOld:
			ch.Violate(commandTooNew, "%s, and the server is of the previous release", where)
		case raisedAt[CatalogGroup] == 0:
			ch.Violate(commandTooNew, "%s before the cluster version is raised", where)
		case raisedAt[group] == 0 || e.Index < raisedAt[group]:
			ch.Violate(commandTooNew, "%s before the version of the group is raised", where)
		}
	})
}

// noteBegunRaised records the streams of an operation that were created after the raise, and so need none of their own.
func (m *Monitor) noteBegunRaised(op *event.Op) {
	if m.Node == nil || m.checker.versions.raisedAt[CatalogGroup] == 0 {
		return
	}
	catalog := m.Catalog()
	if catalog == nil {
		return
	}
	for i := range op.Writes {
		group := op.Writes[i].Group
		if entry := catalog.ByGroup(group); entry != nil && entry.InitialRules > rules.Previous && entry.InitialRules <= catalog.Version() {
			m.checker.versions.raisedAt[group] = 1
		}
	}
}

// eachTooNew calls f for the entries of an operation that the previous release cannot read.
func eachTooNew(op *event.Op, f func(group ident.Group, e *wal.Entry, what string, kind command.Kind)) {
	for i := range op.Writes {
		write := &op.Writes[i]
		for k := range write.Entries {
			e := &write.Entries[k]
			if e.Type != 0 {
				continue
			}
			if what, kind := tooNewBatch(e.Data); what != "" {
				f(write.Group, e, what, kind)
			}
		}
	}
}

// checkMembersAreReady is called when the machine proposes the raise: the previous release must be locked out of all members by then.
func (m *Monitor) checkMembersAreReady() {
	for _, member := range m.members() {
		if member.Index+1 != m.checker.plan.Cluster.Bare && member.admitsPrevious() && !member.Rotten {
			m.checker.Violate(commandTooNew, "node %d proposes to raise the version while the previous release still starts on node %d",
				m.Index, member.Index)
		}
	}
}

// admitsPrevious reports whether the previous release would start after a power loss, and the disk is not to blame.
func (m *Monitor) admitsPrevious() bool {
	if m.lockedLife == m.Life() {
		return false
	}
	if !m.PreviousOpens(memfs.LoseAll) {
		m.lockedLife = m.Life()
		return false
	}
	return !m.Deceitful
}

// Stored checks the operations of a batch that the disk has carried out.
func (m *Monitor) Stored(batch []event.Op, done []event.Completion) {
	m.noteInstalled(done)
	m.countFetched(batch)
	if !m.checker.mixed() {
		return
	}
	for i := range done {
		at := slices.IndexFunc(batch, func(op event.Op) bool { return op.Ticket == done[i].Ticket })
		if at >= 0 && done[i].Err == nil {
			m.checkStored(&batch[at], &done[i])
		}
	}
}

func (m *Monitor) checkStored(op *event.Op, result *event.Completion) {
	var sections []checkpoint.Section
	switch op.Kind {
	case event.Save:
		sections = op.Save.Update.Put
	case event.Install:
		sections = result.Installed.Checkpoint.Sections
	}
	group, what := op.Group, tooNewSections(op.Group, sections)
	eachTooNew(op, func(of ident.Group, _ *wal.Entry, inEntry string, _ command.Kind) { group, what = of, inEntry })
	if what != "" && m.admitsPrevious() {
		m.checker.Violate(formatTooNew, "node %d stores %s of group %d in a directory on which the previous release starts", m.Index, what, group)
	}
}

// checkFramesVersion checks frames that a server sends or receives.
func (m *Monitor) checkFramesVersion(frames []byte) {
	if m.Binary != plan.BinaryOld {
		return
	}
	var f peerwire.Frame
	for len(frames) > 0 {
		frame, rest, err := peerwire.Split(frames)
		if err != nil || peerwire.ParseVerified(frame, &f) != nil {
			return // Sending reports it
		}
		if what := tooNewFrame(&f); what != "" {
			m.checker.Violate(frameTooNew, "node %d is of the previous release, and sends or gets %s", m.Index, what)
		}
		frames = rest
	}
}

// unraised describes a replica of a settled cluster that is not at the version that it could have, or returns "".
func (ch *Checker) unraised(groups []ident.Group, of map[ident.Group][]hosted) string {
	catalog := of[CatalogGroup][0].machine.Catalog()
	want := rules.Latest
	for _, m := range ch.machines {
		if m.Node != nil && m.Binary != plan.BinaryNew {
			want = catalog.Version()
		}
	}
	for _, member := range catalog.Servers() {
		if m := ch.machines[ch.servers[member.ID]]; m.Node == nil || m.ID != member.ID {
			want = catalog.Version()
		}
	}
	for _, group := range groups {
		for _, h := range of[group] {
			if got := h.replica.Machine().Version(); got < want && ch.Leader(group) == h.machine.Index {
				return fmt.Sprintf("group %d on node %d is at version %d, and nothing keeps it from %d", group, h.machine.Index, got, want)
			}
		}
	}
	return ""
}
