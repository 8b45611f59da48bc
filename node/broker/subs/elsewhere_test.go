package subs

import (
	"strings"
	"testing"
)

func TestRenamedPullsAreFoundUpToTheLongestPrefix(t *testing.T) {
	for length, want := range map[int]int{1: 1, prefixTokensMax: 1, prefixTokensMax + 1: 0} {
		table := NewTable(&counting{})
		table.Subscribe(&Sub{Conn: 9, Receiver: &server{}, Pattern: strings.Repeat("a.", length) + "CONSUMER.>", Link: true, Origin: "hub"})
		if found := table.RenamedPulls("CONSUMER.MSG.NEXT.S.C"); len(found) != want {
			t.Errorf("with a prefix of %d tokens, the subjects are %q", length, found)
		}
	}
}
