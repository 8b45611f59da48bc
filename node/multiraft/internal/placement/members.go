package placement

import (
	"slices"

	"weir/model/meta"
	"weir/node/replica"
	"weir/spec/ident"
)

// The leader of each group reconciles its actual members with those in the catalog. It then reports the placement
// as converged, and the removed servers drop their files.

// convergenceReport is a placement that was reported as reached, and the time before which the report is not repeated.
type convergenceReport struct {
	placement uint64
	until     int64
}

// Converged reports whether a group that is led here has the members that the catalog wants, as far as this server knows.
func (c *Controller) Converged(group ident.Group) bool {
	if group != catalog {
		entry := c.env.Catalog().ByGroup(group)
		if entry == nil || !entry.IsConverged() {
			return entry == nil // a stream that was deleted is not changed any more
		}
	}
	want := c.wanted(group, c.spare[:0])
	c.spare = want
	have := c.env.Replica(group).Members()
	if len(have) != len(want) || replica.Joint(have) {
		return false
	}
	for _, m := range have {
		if m.Joining() || !replica.HasMember(want, m.ID) || m.Learner == votes(want, m.ID) {
			return false
		}
	}
	return true
}

// wanted appends the members that a group should have.
func (c *Controller) wanted(group ident.Group, dst []replica.Member) []replica.Member {
	if group == catalog {
		for _, s := range c.env.Catalog().Servers() {
			dst = append(dst, replica.Member{ID: s.Replica, Server: s.ID})
		}
		dst = c.leaving(dst)
		if zones := c.zones(); zones != nil {
			zones.limitVotes(dst)
		}
		return dst
	}
	for _, r := range c.env.Catalog().ByGroup(group).Replicas {
		dst = append(dst, replica.Member{ID: r.ID, Server: r.Server})
	}
	return dst
}

// leaving appends the catalog members on removed servers that are online and still hold streams. They need catalog updates to hand those
// streams over. A server that was removed while down, and returns with the only replica of a stream, rejoins as a learner.
func (c *Controller) leaving(dst []replica.Member) []replica.Member {
	known := c.env.Catalog()
	for _, m := range c.env.Replica(catalog).Members() {
		s := known.Server(m.Server)
		if s != nil && s.Removed && s.Replica == m.ID && !m.Learner && c.online(s.ID) && known.Holds(s.ID) {
			dst = append(dst, m)
		}
	}
	for _, id := range known.Removed() {
		p, s := c.peers.Get(id), known.Server(id)
		if p == nil || c.returns(p.Hello) {
			continue
		}
		if p.Hello.Catalog == c.Bootstrap.Founder() && p.Hello.Replica == s.Replica && !replica.HasMember(dst, s.Replica) && known.Holds(id) {
			dst = append(dst, replica.Member{ID: s.Replica, Server: id, Learner: true})
		}
	}
	return dst
}

// Reconcile makes one membership change towards the desired placement, if this server leads the group. It reads the catalog behind a
// barrier: after a restart a stale catalog could bring back members that have already been removed.
func (c *Controller) Reconcile(group ident.Group) {
	if !c.env.CanChange(group) || c.Converged(group) || c.reading[group] || c.env.Replica(catalog) == nil {
		return
	}
	if group == catalog {
		c.changeMembers(group)
		return
	}
	own := c.env.Replica(group)
	c.reading[group] = true
	c.env.ReadBarrier(func(ok bool) {
		delete(c.reading, group)
		if ok && c.env.Replica(group) == own && c.env.CanChange(group) && !c.Converged(group) {
			c.changeMembers(group)
		}
	})
}

// changeMembers proposes the next membership change. If another is in progress, a later tick retries.
func (c *Controller) changeMembers(group ident.Group) {
	want := c.wanted(group, nil)
	if len(want) == 0 {
		return // the catalog knows no server yet
	}
	m := c.membership(group, want)
	m.Since = c.callRoll(group, want)
	switch step := m.Next(); step.Kind {
	case Wait:
	case Add, StandBy:
		c.env.Change(group, replica.Change{Kind: replica.AddLearner, Member: step.Member})
	case Promote:
		c.env.Change(group, replica.Change{Kind: replica.Promote, Member: step.Member})
	case Remove:
		c.env.Change(group, replica.Change{Kind: replica.Remove, Member: step.Member})
	case EnterJoint:
		c.env.Change(group, replica.Change{Kind: replica.EnterJoint, Switched: step.Switched})
	case LeaveJoint:
		if !c.step.Buggify.Now("stay-joint", 90) {
			c.env.Change(group, replica.Change{Kind: replica.LeaveJoint})
		}
	case MergeJoint:
		c.env.Change(group, replica.Change{Kind: replica.MergeJoint})
	case HandOver:
		c.env.HandOver(group)
	case Done:
		c.reportConverged(group)
	}
}

// rollCall is the entry by which the members of a group show that they were alive when want was known here.
type rollCall struct {
	want  []replica.Member
	index uint64
}

// callRoll returns Membership.Since, and has that entry appended if a member has to give up its vote.
func (c *Controller) callRoll(group ident.Group, want []replica.Member) uint64 {
	own, roll := c.env.Replica(group), c.rolls[group]
	if !slices.ContainsFunc(own.Members(), func(m replica.Member) bool { return !m.Learner && !votes(want, m.ID) }) {
		delete(c.rolls, group)
		return 0
	}
	if !slices.Equal(roll.want, want) {
		roll = rollCall{want, own.LastIndex() + 1}
		if group == catalog {
			roll.index = own.Commit() // the wish is an entry of this very log
		}
		c.rolls[group] = roll
	}
	if own.LastIndex() < roll.index {
		c.env.ProposeTick(group)
	}
	return roll.index
}

// membership returns the planner's view of a group led here.
func (c *Controller) membership(group ident.Group, want []replica.Member) Membership {
	own := c.env.Replica(group)
	m := Membership{
		Self: own.ID(), Have: own.EffectiveMembers(), Want: want, Commit: own.Commit(), Progress: own.Progress, Online: c.online,
		MayReturn: func(id ident.Server) bool {
			s := c.env.Catalog().Server(id)
			return s != nil && !s.Removed
		},
		Zones: c.zones(), Rescuing: own.Rescuing(),
	}
	m.SelfPromoted = votes(m.Have, m.Self) && !votes(own.Members(), m.Self)
	if group == catalog {
		m.Bootstrap = &Formation{Formed: c.env.Catalog().Formed(), Founders: c.Bootstrap.founders()}
	} else {
		m.AllDamaged = c.AllDamaged(c.env.Catalog().ByGroup(group), 0)
	}
	return m
}

// reportConverged tells the catalog that a stream's group has the members that it should have.
func (c *Controller) reportConverged(group ident.Group) {
	entry := c.env.Catalog().ByGroup(group)
	if group == catalog || entry.IsConverged() || !c.env.Replica(group).MembersSettled() {
		return
	}
	if told := c.reported[group]; told.placement == entry.Placement && c.step.Mono < told.until {
		return
	}
	c.reported[group] = convergenceReport{entry.Placement, c.step.Mono + retryNanos}
	view := c.View()
	settled := view.Converged(entry.Group, entry.Placement)
	c.env.Propose(&settled)
}

// Forget drops what is known of a group that this server has no more.
func (c *Controller) Forget(group ident.Group) {
	delete(c.reported, group)
	delete(c.rolls, group)
	delete(c.givingUp, group)
}

// AllDamaged reports whether the replicas that the catalog wants for a stream, other than that on the given server, have all announced damage,
// and at least one has. One that is offline, stopped or catching up does not count as intact.
func (c *Controller) AllDamaged(entry *meta.Stream, except ident.Server) (all bool) {
	for _, m := range entry.Replicas {
		p := c.peers.Get(m.Server)
		impaired := p != nil && slices.Contains(p.Hello.Impaired, entry.Group)
		switch {
		case m.Server == except:
		case c.env.Damaged(m.Server, entry.Group):
			all = true
		case c.online(m.Server) && !impaired:
			return false
		}
	}
	return all
}

// Outgoing reports whether a member of a group that is led here is unwanted, and the group no longer needs it.
func (c *Controller) Outgoing(group ident.Group, member uint64) bool {
	if c.Converged(group) {
		return false
	}
	m := c.membership(group, c.wanted(group, nil))
	if replica.Joint(m.Have) {
		return m.outgoing(member) && !m.AllDamaged
	}
	return !replica.HasMember(m.Want, member) && m.mayShrink()
}
