package limits

import (
	"os"
	"strings"
	"testing"
)

func TestEachLimitIsLoggedOnceInAnIntervalAndAlwaysCounted(t *testing.T) {
	var r Recorder
	for _, c := range []struct {
		limit Limit
		at    int64
		want  string
	}{
		{AckPending, -5, `Limit ack_pending reached for "A > S\n" (count 1): `},
		{AckPending, int64(logInterval) - 6, ""},
		{RequestQueue, 0, `Limit request_queue reached for "A > S\n" (count 1): `},
		{AckPending, int64(logInterval) - 5, `Limit ack_pending reached for "A > S\n" (count 3): `},
	} {
		line := r.Reached(c.limit, c.at, "A", "S\n")
		if !strings.HasPrefix(line, c.want) || (line == "") != (c.want == "") {
			t.Errorf("%v at %d: %q, want %q", c.limit, c.at, line, c.want)
		}
	}
	account := strings.Repeat("A", 3)
	if n := testing.AllocsPerRun(9, func() { r.Reached(RequestQueue, 1, account, "S") }); n > 0 || r.Total(RequestQueue) != 11 {
		t.Errorf("%v allocations without a line; the count is %d, want 11", n, r.Total(RequestQueue))
	}
}

func TestTheManualExplainsEachLimit(t *testing.T) {
	page, err := os.ReadFile("../../../docs/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for l := range Limit(Count) {
		if l.Effect() == "" {
			t.Fatalf("limit %d, %q, has no description", uint8(l), l)
		}
		if !strings.Contains(string(page), "\n| `"+l.String()+"` |") {
			t.Errorf("docs/limits.md has no row for %s", l)
		}
	}
}
