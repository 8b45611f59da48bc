package multiraft

import (
	"slices"
	"testing"

	"weir/model/meta"
)

func TestNewAccountCapturesForItsStreamsOnOtherServers(t *testing.T) {
	for _, opened := range []bool{true, false} {
		s := withStream(t)
		g := s.byID[meta.FirstGroup]
		g.Entry.Replicas = []meta.Replica{{ID: 99, Server: serverID(1)}}
		s.applyPlacement(g, g.Entry)
		want := []string{"s"}
		if !opened {
			s.removeStream(g) // openStream will capture its subjects
			want = nil
		}

		clients := &capturing{named: named{name: globalAccount}}
		added := &Account{Account: clients}
		added.SetLimits(g.Account.Limits())
		s.StartStreamsOf(added)
		if !slices.Equal(clients.subjects, want) || g.life.state != groupAbsent {
			t.Errorf("opened %t: the stream is %v and captures %q, want %q", opened, g.life.state, clients.subjects, want)
		}
	}
}
