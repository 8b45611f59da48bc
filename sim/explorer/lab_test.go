//go:build unix

package explorer

import (
	"strings"
	"testing"

	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/spec/browser"
	"weir/spec/gate"
)

// rerunAtASite selects the sites and shows the run again, as "Run it" does. It returns the text of the tab "Change it".
const rerunAtASite = reading + `
	const lab = new Lab($("lab"), { seedForm: () => "" });
	enter("simulation", 1, "change");
	Site.prototype.show.call({ lab }, current.page.raw);
	return $("lab").textContent;
}`

func TestChromiumChangesTheWholeRunWhileASiteIsShown(t *testing.T) {
	gate.Only(t, "starts a browser")

	failed, _ := recording.Run(planOf(t, &Lesson{Plan: []byte(losingPlan)}), sim.Options{})

	// The main servers lose a message, and nothing goes wrong at the site.
	site := *failed
	site.Sites, site.Findings, site.Harm = []string{"hub"}, []recording.Finding{}, nil
	failed.Inner = []*recording.Recording{&site}

	b := browser.Start(t)
	b.Open(fileURL(t, failed))
	text := b.Run(rerunAtASite)
	for _, want := range []string{"Before: " + failed.Harm.Class + ".", "apply to the main servers"} {
		if !strings.Contains(text, want) {
			t.Errorf("the tab lacks %q: %s", want, text)
		}
	}
}
