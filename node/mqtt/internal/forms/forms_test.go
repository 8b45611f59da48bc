package forms

import (
	"strings"
	"testing"
	"time"

	"weir/node/broker/subs"
)

func TestEachMessageIsImportedOnce(t *testing.T) {
	// An arrival is its form (ordinary, queued, retained), its QoS and its payload. "-" is an hour. "n" is the retained copy of nats-server,
	// which is not listed as imported if it is only retained.
	for name, test := range map[string]struct{ arrivals, imported string }{
		"from Weir":                   {"r1a q1a o1a q1a o1a", "r1a q1a"},
		"from nats-server":            {"r1a o1a o1a o1b q1a q1a q1b", "r1a o1a o1b"},
		"a late retained copy":        {"o1a n1a q1a o1a n1a q1a", "o1a o1a"},
		"an early retained copy":      {"n1a o1a q1a n1a o1a q1a", "n1a n1a"},
		"copies lag":                  {"n2a o2a o2a o2b q2a n2a q2a n2b q2b", "n2a o2a o2b"},
		"queued, then retained":       {"o1a q1a n1a q1a", "o1a n1a"},
		"copies lag at QoS 0":         {"o0a o0b n0a n0b n0c o0c", "o0a o0b n0c"},
		"plain, then retained":        {"o0a n0b o0b", "o0a o0b"},
		"nobody listens":              {"q1a q1a r1a q1a", "q1a q1a r1a"},
		"somebody begins to listen":   {"q1a o1a q1a o1a q1a", "q1a q1a q1a"},
		"copies are denied":           {"o2a o2a", "o2a o2a"},
		"retained, then plain":        {"r0a o0a o0a", "r0a o0a"},
		"a value returns":             {"r0a o0b o0a", "r0a o0b o0a"},
		"the link stalls":             {"r2a - q2a - o2a", "r2a"},
		"old expectations are let go": {"o1a - o1b - q1a", "o1a o1b q1a"},
	} {
		var m Matcher
		var now time.Duration
		var imported []string
		for _, arrival := range strings.Fields(test.arrivals) {
			if arrival == "-" {
				now += time.Hour
				continue
			}

			form := subs.Form(min(strings.IndexByte("oqrn", arrival[0]), int(subs.RetainedCopy)))
			key := KeyOf(0, []byte("edge"), []byte("t"), []byte(arrival[2:]), arrival[1]-'0')
			m.Advance(int64(now))
			if arrival[0] == 'n' && m.Follows(key) {
				continue
			}
			if !m.Repeats(key, form) {
				m.First(key, form)
				imported = append(imported, arrival)
			}
		}
		if got := strings.Join(imported, " "); got != test.imported {
			t.Errorf("%s: imported %q, want %q", name, got, test.imported)
		}
	}
}
