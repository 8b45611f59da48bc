package monitor

import (
	"net/url"
	"strings"
	"testing"
)

// excluded is a server that its cluster refuses.
type excluded struct{ fixed }

func (excluded) Server() Server { return Server{Excluded: "no common cluster version"} }

func TestExcludedServerIsAliveButNotReady(t *testing.T) {
	for parameter, want := range map[string]int{"": statusUnavailable, "js-server-only": statusUnavailable, "js-enabled-only": statusOK} {
		a := Handle("/healthz", url.Values{parameter: {"true"}}, excluded{})
		if a.Status != want || strings.Contains(string(a.Body), "no common cluster version") != (want != statusOK) {
			t.Errorf("%q: %d %s", parameter, a.Status, a.Body)
		}
	}
}
