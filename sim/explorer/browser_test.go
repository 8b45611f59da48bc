//go:build unix

package explorer

import (
	"os"
	"path/filepath"
	"testing"

	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/plan"
	"weir/spec/browser"
	"weir/spec/gate"
)

// losingPlan has a publish at 1 s, a power cut at 1.5 s and a restart at 1.6 s. The checker notices the loss at 10 s.
const losingPlan = `{"v": 1, "plant": "skips-fsync", "tie": "fifo",
"node": {"checkpoint_bytes": 1048576, "block_bytes": 262144, "segment_bytes": 262144, "cache_bytes": 1},
"net": {"lat_min_us": 50, "lat_mean_us": 144},
"disk": {"sync_min_us": 100, "sync_mean_us": 764, "work_mean_us": 200, "sector": 4096},
"streams": [{"name": "ORDERS", "prefix": "orders", "keys": 1}],
"clients": 1, "ops": [{"at_ms": 1000, "c": 0, "k": "pub"}],
"faults": [{"at_ms": 1500, "dur_ms": 100, "kind": "crash", "disk": "lose-all"}], "heal_ms": 10000}`

// whatWentWrong presses that button, and returns the time that it goes to and the labels that are wholly visible.
const whatWentWrong = `async () => {
	while (!document.documentElement.dataset.ready) await new Promise(wake => setTimeout(wake, 10));
	const { view, diagram } = current.page;
	current.page.seek(0);
	document.getElementById("jump").click();
	diagram.draw();
	if (document.documentElement.scrollWidth > innerWidth) throw new Error("the page is wider than the window");
	const visible = diagram.callouts.filter(c => c.left + c.width <= view.width && c.top + c.height <= view.height);
	return [(view.time / SECOND).toFixed(1), ...visible.map(c => c.text)].join("; ");
}`

func TestChromiumLabelsAMessageWhereItWasLost(t *testing.T) {
	gate.Only(t, "starts a browser")

	p, err := plan.Decode([]byte(losingPlan))
	if err != nil {
		t.Fatal(err)
	}
	r, _ := recording.Run(p, sim.Options{})
	file := filepath.Join(t.TempDir(), "run.html")
	if err := os.WriteFile(file, HTML(r), 0o644); err != nil {
		t.Fatal(err)
	}

	const want = "1.6; 1. the publish of message 1 is acknowledged; 2. message 1 is lost: server 1 restarts after a power cut and leads without it"
	b := browser.Start(t)
	for _, width := range []int{browser.Phone, browser.Desktop} {
		b.Emulate(width, "light")
		b.Open("file://" + file)
		if got := b.Run(whatWentWrong); got != want {
			t.Errorf("at %d pixels, the page shows\n%s\nwant\n%s", width, got, want)
		}
	}
}
