package explorer

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"io"
	"regexp"
	"strings"
	"testing"

	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/plan"
	"weir/spec/gate"
)

// decoded takes the recording out of a page as the page itself does.
func decoded(t *testing.T, page []byte) *recording.Recording {
	t.Helper()
	_, rest, found := bytes.Cut(page, []byte(`id="recording">`))
	text, _, ended := bytes.Cut(rest, []byte("</script>"))
	data, err := base64.StdEncoding.DecodeString(string(text))
	if !found || !ended || err != nil {
		t.Fatalf("the page has no recording: %v", err)
	}
	unpacked, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	raw, err := io.ReadAll(unpacked)
	if err != nil {
		t.Fatal(err)
	}
	r := new(recording.Recording)
	if err := json.Unmarshal(raw, r); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestPageHoldsTheRunAndNeedsNothingElse(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	r, result := recording.Run(plan.Generate(3, plan.Options{Nodes: 3, Swarm: true}), sim.Options{})
	page := HTML(r)
	got := decoded(t, page)
	events := len(got.Events.At)
	for _, inner := range got.Inner {
		events += len(inner.Events.At)
	}
	if uint64(events) != result.Events || len(got.Messages.Sent) != len(r.Messages.Sent) {
		t.Errorf("the page holds %d events and %d messages of %d and %d", events, len(got.Messages.Sent), result.Events, len(r.Messages.Sent))
	}
	for _, unwanted := range []string{"http:", "https:", " src=", "href=", "@import", "url(", "fetch(", "{{"} {
		if bytes.Contains(bytes.ReplaceAll(page, []byte(`href="data:,"`), nil), []byte(unwanted)) { // an empty icon, lest browsers ask for one
			t.Errorf("the page refers to something else: %q", unwanted)
		}
	}
	wellFormed(t, string(page))
}

func TestSiteIsAPageWithLessonsAndAWorker(t *testing.T) {
	files := Site(nil)
	wellFormed(t, string(files["index.html"]))
	for name, want := range map[string]string{"index.html": Lessons()[0].Title, "worker.js": SimulatorFile} {
		if !bytes.Contains(files[name], []byte(want)) {
			t.Errorf("%s lacks %q", name, want)
		}
	}
}

// wellFormed checks that every element that has to be closed is, in the right order, and that no id is there twice.
func wellFormed(t *testing.T, page string) {
	t.Helper()
	inside := regexp.MustCompile(`(?s)(<(?:script|style)[^>]*>).*?(</(?:script|style)>)`).ReplaceAllString(page, "$1$2")
	var open []string
	for _, tag := range regexp.MustCompile(`<(/?)([a-z][a-z0-9]*)`).FindAllStringSubmatch(inside, -1) {
		switch name := tag[2]; {
		case strings.Contains(" meta input br link ", " "+name+" "):
		case tag[1] == "":
			open = append(open, name)
		case len(open) == 0 || open[len(open)-1] != name:
			t.Fatalf("</%s> closes %v", name, open)
		default:
			open = open[:len(open)-1]
		}
	}
	if len(open) > 0 {
		t.Errorf("never closed: %v", open)
	}
	ids := map[string]bool{}
	for _, id := range regexp.MustCompile(` id="([^"]+)"`).FindAllStringSubmatch(inside, -1) {
		if ids[id[1]] {
			t.Errorf("two elements have the id %q", id[1])
		}
		ids[id[1]] = true
	}
}
