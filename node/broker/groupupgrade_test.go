package broker

import (
	"strconv"
	"strings"
	"testing"

	"weir/model/rules"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/transport/peerwire"
)

func TestServerOfThePreviousReleaseLearnsTheUnmarkedNameOfAGroup(t *testing.T) {
	const before = peerwire.ClusterVersion(rules.QueueGroupsPerAccount) - 1
	for _, peer := range []struct {
		name     string
		versions peerwire.Versions
		learns   bool
	}{
		{name: "previous release", versions: peerwire.Versions{Newest: before}, learns: true},
		{name: "pinned", versions: peerwire.Versions{Newest: before, Held: true}},
		{name: "upgraded", versions: peerwire.Versions{Newest: before + 1}},
	} {
		w := newInterestNetwork()
		w.open("linked", true)
		w.open("other", true)
		linked, other := w.servers["linked"], w.servers["other"]
		w.link(linked, other)
		linked.table.Get(other.id).Hello.Versions = peer.versions
		knowsWorkers := func() bool {
			w.drain()
			return other.routes.HasGroupInterest([]byte("orders"), "workers")
		}

		var members []*subs.Sub
		for _, group := range []string{"workers~import~0000000000000001", "workers~import~0000000000000002"} {
			member := &subs.Sub{Receiver: linked, Pattern: "orders", Queue: group, Link: true, Origin: "site"}
			linked.routes.Subscribe(member)
			members = append(members, member)
		}
		for left := len(members); left > 0; left-- {
			if got := knowsWorkers(); got != peer.learns {
				t.Errorf("%s: with members in %d importers, the server knows of the unmarked group: %t", peer.name, left, got)
			}
			linked.routes.Unsubscribe(members[left-1])
		}
		if knowsWorkers() {
			t.Errorf("%s: the unmarked group outlasts its members", peer.name)
		}
	}
}

func TestLogNamesABoundedNumberOfSharedGroups(t *testing.T) {
	u := groupUpgrade{step: &step.Context{}}
	for n := range 2 * sharedGroupsMax {
		u.log("shop", subs.SharedGroup{Name: strconv.Itoa(n), Accounts: []string{"billing", "shop"}})
	}

	var out event.Outputs
	u.step.Flush(&out)
	if len(out.Logs) != sharedGroupsMax+1 || !strings.Contains(out.Logs[sharedGroupsMax].Text, "no further") {
		t.Errorf("the log has %d lines, want %d and one about the bound", len(out.Logs), sharedGroupsMax)
	}
}
