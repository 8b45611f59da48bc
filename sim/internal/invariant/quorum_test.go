package invariant

import (
	"strings"
	"testing"

	"weir/node/replica"
	"weir/node/replica/raftwire"
)

func TestAQuorumHasAMajorityOfBothSets(t *testing.T) {
	// A member is a voter, an incoming or outgoing voter, or a learner. It agrees if its letter is a capital.
	standings := map[string]raftwire.Standing{"i": raftwire.Incoming, "o": raftwire.Outgoing}
	for group, want := range map[string]bool{
		"": false, "V": true, "VVv": true, "Vvv": false, "VVvv": false, "VvvLL": false, "VVvll": true,
		"VVio": true, "VvIO": true, "VvIo": false, "VviO": false, "vvIO": false,
		"VvvII": false, "VVvii": false, "VVvIi": true,
	} {
		var members []replica.Member
		for i, kind := range strings.Split(strings.ToLower(group), "") {
			members = append(members, replica.Member{ID: uint64(i), Learner: kind == "l", Standing: standings[kind]})
		}
		if got := isQuorum(members, func(m replica.Member) bool { return group[m.ID] < 'a' }); got != want {
			t.Errorf("%q is a quorum: %v, want %v", group, got, want)
		}
	}
}
