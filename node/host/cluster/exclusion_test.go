package cluster

import (
	"strings"
	"testing"

	"weir/transport/peerwire"
)

func TestServerWithoutACommonVersionIsExcludedUntilItHasASession(t *testing.T) {
	raised := link(t, who{name: "a", id: 1, boot: 1, speaks: peerwire.Versions{Oldest: 6, Newest: 6}}, Options{})
	old := link(t, who{name: "b", id: 2, boot: 2}, Options{Routes: []Route{raised.route()}})
	const why = "speaks versions up to 5, but version 6 is active"
	raised.lines.await(t, why)
	old.lines.await(t, why)
	if got := old.mesh.Excluded(); !strings.Contains(got, why) {
		t.Errorf("the server that was refused says %q", got)
	}
	if got := raised.mesh.Excluded(); got != "" {
		t.Errorf("the server that was only dialed says %q", got)
	}

	link(t, who{name: "c", id: 3, boot: 3}, Options{Routes: []Route{old.route()}})
	old.expect("up c")
	if got := old.mesh.Excluded(); got != "" {
		t.Errorf("with a session the server says %q", got)
	}
	if len(raised.events) > 0 {
		t.Errorf("the raised server saw %q", <-raised.events)
	}
}
