package placement

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"weir/node/replica"
	"weir/spec/ident"
)

// TestMembershipStories runs the files of testdata/membership. A member "3" is the replica with the Raft id 3 on server 3, "4@3" one with the id 4 on
// server 3; "3+" learns. The first member that a story names leads the group. Commands:
//
//	group MEMBER...          begins a story
//	catalog FOUNDERS [formed]  the group is the catalog
//	want MEMBER...           what the catalog asks for
//	away SERVER... | back SERVER...
//	late ID... | ready ID... members that lag behind, and such that have caught up
//	since INDEX              the wish is older than this entry
//	next                     prints the next step
//	go                       carries steps out until there is nothing to do, and prints them
func TestMembershipStories(t *testing.T) {
	datadriven.Walk(t, "testdata/membership", func(t *testing.T, path string) {
		s := &story{}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return s.run(t, d) })
	})
}

type story struct {
	group Membership
	away  []ident.Server
	late  []uint64
}

func (s *story) run(t *testing.T, d *datadriven.TestData) string {
	number := func(text string) uint64 {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		return n
	}
	var members []replica.Member
	var ids []uint64
	for _, arg := range d.CmdArgs {
		name, learner := strings.CutSuffix(arg.Key, "+")
		if name == "formed" {
			continue
		}
		id, server, elsewhere := strings.Cut(name, "@")
		if !elsewhere {
			server = id
		}
		members = append(members, replica.Member{ID: number(id), Server: ident.Server(number(server)), Learner: learner})
		ids = append(ids, number(id))
	}
	switch d.Cmd {
	case "group":
		s.away, s.late = nil, nil
		s.group = Membership{Self: ids[0], Have: members, Want: members, Commit: 100, Progress: s.progress, Online: s.online}
	case "catalog":
		s.group.Bootstrap = &Formation{Founders: int(ids[0]), Formed: len(d.CmdArgs) > 1}
	case "want":
		s.group.Want = members
	case "away":
		for _, id := range ids {
			s.away = append(s.away, ident.Server(id))
		}
	case "back":
		s.away = slices.DeleteFunc(s.away, func(id ident.Server) bool { return slices.Contains(ids, uint64(id)) })
	case "late":
		s.late = append(s.late, ids...)
	case "ready":
		s.late = slices.DeleteFunc(s.late, func(id uint64) bool { return slices.Contains(ids, id) })
	case "since":
		s.group.Since = ids[0]
	case "next":
		return show(s.group.Next())
	case "go":
		return s.carryOut()
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
	return ""
}

func (s *story) progress(id uint64) (replica.Progress, bool) {
	p := replica.Progress{Match: 100 - id, State: replica.Replicating, Active: true}
	for _, m := range s.group.Have {
		if m.ID == id && !s.online(m.Server) {
			p.Active = false
		}
	}
	if slices.Contains(s.late, id) {
		p.Match = 1
	}
	return p, true
}

func (s *story) online(server ident.Server) bool { return !slices.Contains(s.away, server) }

// carryOut does what the group says, until it waits.
func (s *story) carryOut() string {
	var steps []string
	for range 20 {
		step := s.group.Next()
		steps = append(steps, show(step))
		others := slices.DeleteFunc(slices.Clone(s.group.Have), func(m replica.Member) bool { return m.ID == step.Member.ID })
		switch step.Kind {
		case Add, Promote:
			step.Member.Learner = step.Kind == Add
			s.group.Have = append(others, step.Member)
		case Remove:
			s.group.Have = others
		case HandOver:
			s.group.Self = s.group.Want[0].ID
			steps = append(steps, fmt.Sprintf("%d leads", s.group.Self))
		default:
			return strings.Join(steps, "\n")
		}
	}
	return strings.Join(append(steps, "and so on"), "\n")
}

func show(s Step) string {
	if s.Member.ID == 0 {
		return s.Kind.String()
	}
	text := fmt.Sprintf("%v %d", s.Kind, s.Member.ID)
	if s.Member.Server != ident.Server(s.Member.ID) {
		text += fmt.Sprintf(" on server %d", s.Member.Server)
	}
	return text
}

func TestEveryKindHasAName(t *testing.T) {
	for k := Wait; k <= Done; k++ {
		if k.String() == "" {
			t.Errorf("kind %d has no name", k)
		}
	}
}
