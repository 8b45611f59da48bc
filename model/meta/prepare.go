package meta

import (
	"bytes"
	"slices"

	"weir/model/command"
	"weir/model/subject"
	"weir/spec/ident"
)

// A configuration can have thousands of subjects. A replica can decode and compare them in slices before it applies the command, and
// update its claims in slices afterwards. This is optional and does not affect the replicated state.

// sliceUnits is the budget of one call of Work; see subject.Cost.
const sliceUnits = 4096

// preparation is the work that precedes the next log entry, if that begins with a large configuration.
type preparation struct {
	begun   bool
	waits   bool // the entry waits for calls of Work
	account string
	self    ident.Group // the stream that is updated, or 0
	encoded []byte

	proposal *proposal
	wanted   *Wanted
}

// PrepareEntry reports whether the next log entry can be applied quickly. If not, calls of Work make it so.
func (m *Machine) PrepareEntry(entry []byte) (ready bool) {
	if p := &m.prepared; !p.begun {
		p.begun = true
		var c command.Command
		if r, err := command.Read(entry); err == nil && r.Next(&c) && c.HasLargeConfig() {
			switch args := c.Args.(type) {
			case command.CreateStreamArgs:
				p.waits, p.account, p.encoded = true, args.Account, args.Proposal
			case command.UpdateStreamArgs:
				if old := m.Stream(args.Account, args.Name); old != nil {
					p.self = old.Group
				}
				p.waits, p.account, p.encoded = true, args.Account, args.Proposal
			}
		}
	}
	return !m.HasWork()
}

// HasWork reports whether Work should be called.
func (m *Machine) HasWork() bool { return len(m.claiming) > 0 || m.prepared.waits }

// Work does one slice of updating the claims, or else of preparing the next entry.
func (m *Machine) Work() {
	switch p := &m.prepared; {
	case len(m.claiming) > 0:
		m.updateClaims(sliceUnits)
	case !p.waits:
	case p.proposal == nil:
		p.proposal = parseProposal(p.encoded)
		p.wanted = Want(p.proposal.Config.Subjects)
	case len(p.wanted.missing) > 0:
		p.wanted.Step(sliceUnits)
	case p.proposal.taken == nil:
		p.proposal.taken = new(m.claimsOf(p.account).taken(p.wanted, p.self))
	case p.proposal.json == nil:
		p.proposal.configJSON()
	default:
		p.waits = false // this slice is left to the entry
	}
}

// proposalOf decodes a proposal, unless that has been done. Only the first command of an entry sees the state for which it was prepared.
func (m *Machine) proposalOf(encoded []byte) *proposal {
	if p := &m.prepared; m.ordinal == 0 && p.proposal != nil && bytes.Equal(p.encoded, encoded) {
		return p.proposal
	}
	return parseProposal(encoded)
}

// claimChange is what has yet to be added to the claims of an account for one stream, or dropped from them.
type claimChange struct {
	account  string
	group    ident.Group
	patterns []string
	change   func(c *claims, pattern string, group ident.Group)
}

// changeClaims queues a change for each subject of a stream. Every comparison in Apply empties the queue, so it holds at most two elements
// for each stream.
func (m *Machine) changeClaims(s *Stream, change func(c *claims, pattern string, group ident.Group)) {
	m.claiming = append(m.claiming, claimChange{s.Account, s.Group, s.claimed(), change})
	if len(m.claiming) == 1 && subject.Cost(s.Config.Subjects...) < sliceUnits {
		m.updateClaims(sliceUnits)
	}
}

// updateClaims does about budget units of the queued changes, in order.
func (m *Machine) updateClaims(budget int) {
	for budget > 0 && len(m.claiming) > 0 {
		c := &m.claiming[0]
		for _, pattern := range subject.Take(&c.patterns, &budget) {
			c.change(m.claimsOf(c.account), pattern, c.group)
		}
		if len(c.patterns) == 0 {
			m.claiming = slices.Delete(m.claiming, 0, 1)
		}
	}
}
