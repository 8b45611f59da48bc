package jsapi

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestPullParserAgreesWithParsePullRequest(t *testing.T) {
	body := rapid.SampledFrom([]string{
		"", "1", "10", `{"batch":10}`, `{"batch":11}`, `{"batch":10}x`, `{"batch":5,"group":"g","no_wait":true}`, `{"idle_heartbeat":9}`,
		`{"batch":3,"group":"` + strings.Repeat("g", 106) + `"}`, `{"batch":3,"group":"` + strings.Repeat("g", 107) + `"}`,
	})
	rapid.Check(t, func(t *rapid.T) {
		var p PullParser
		var buffer []byte // reused, as that of a connection is
		for range 30 {
			buffer = append(buffer[:0], body.Draw(t, "body")...)
			want, wantStatus := ParsePullRequest(buffer)
			if got, status := p.Parse(buffer); got != want || status != wantStatus {
				t.Fatalf("%s: got %+v, %q; want %+v, %q", buffer, got, status, want, wantStatus)
			}
		}
	})
}

func TestRepeatedPullRequestDoesNotAllocate(t *testing.T) {
	var p PullParser
	body := []byte(`{"expires":30000000000,"batch":100,"idle_heartbeat":5000000000}`)
	if n := testing.AllocsPerRun(10, func() { p.Parse(body) }); n != 0 {
		t.Errorf("%v allocations per request", n)
	}
}
