package sidebyside

import (
	"embed"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"weir/spec/gate"
)

//go:embed testdata/*.txt
var features embed.FS

// feature is a case of its own for something that JetStream does: a script to which both servers answer alike.
type feature struct{ area, name, script string }

// readFeatures reads the cases: each begins with "== " and its name, and ends with the next one.
func readFeatures(t *testing.T) (all []feature) {
	t.Helper()
	files, err := fs.Glob(features, "testdata/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := features.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		area := strings.TrimSuffix(strings.TrimPrefix(file, "testdata/"), ".txt")
		for _, part := range strings.Split("\n"+string(text), "\n== ")[1:] {
			name, script, _ := strings.Cut(part, "\n")
			all = append(all, feature{area, name, script})
		}
	}
	return all
}

// TestFeaturesAreAnsweredAlike plays the case of each feature on both servers.
func TestFeaturesAreAnsweredAlike(t *testing.T) {
	gate.Only(t, "tries many cases")

	playAlike(t, settings{}, readFeatures(t))
}

// TestScopedRepliesAreAnsweredAlike plays the cases of consumers with version 2 of the ack subjects, whose length counts for max_bytes.
func TestScopedRepliesAreAnsweredAlike(t *testing.T) {
	gate.Only(t, "tries many cases")

	all := slices.DeleteFunc(readFeatures(t), func(f feature) bool { return !strings.Contains(f.script, "CONSUMER.CREATE") })
	for _, headersOnly := range []bool{false, true} {
		script := `api STREAM.CREATE.S {"name":"S","subjects":["s"],"storage":"memory"}` + strings.Repeat("\npub s x", 4)
		for limit := 40; limit < 300; limit++ {
			script += fmt.Sprintf(`
				api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","headers_only":%t}}
				next S.c {"batch":20,"max_bytes":%d}
				api CONSUMER.DELETE.S.c`, headersOnly, limit)
		}
		all = append(all, feature{"scoped", "each limit of bytes", script})
	}
	playAlike(t, settings{scoped: true}, all)
}

func playAlike(t *testing.T, with settings, all []feature) {
	synctest.Test(t, func(t *testing.T) {
		p := startPairWith(t, with)
		defer p.reference.close()
		for _, f := range all {
			p.send(receiver, "SUB in in\r\n")
			p.play(t, f.script, func(line string, want, got map[int][]delivery) {
				if line[0] == '~' {
					return
				}
				s := &sequence{leniency: leniency{marks: true}} // what happens by itself happens a little earlier or later
				for _, client := range []int{caller, receiver, observer} {
					w, g := s.bySubscription(want[client], client), s.bySubscription(got[client], client)
					for _, d := range differences {
						if d.forgive != nil {
							forgive(w, d.forgive)
							forgive(g, d.forgive)
						}
					}
					if diff := cmp.Diff(w, g); diff != "" {
						t.Errorf("%s: %s\n%s\n-reference +weir\n%s", f.area, f.name, line, diff)
					}
				}
			})
			p.forget()
		}
	})
}

// forget removes the streams that a case has made, and the subscriptions of the receiver.
func (p *pair) forget() {
	for _, name := range []string{"M", "S", "T", "KV_B", "OBJ_O"} { // a mirror before its origin
		p.send(caller, publication("$JS.API.STREAM.DELETE."+name, "none", "", ""))
	}
	for n := range 40 {
		p.send(receiver, fmt.Sprintf("UNSUB s%d\r\n", n))
	}
	p.send(receiver, "UNSUB in\r\n")
	p.sleep(time.Second)
	for _, client := range []int{caller, receiver, observer} {
		p.reference.read(client)
		p.weir.read(client)
	}
}

func TestPipelinedPublishesAreAcknowledgedAlike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.reference.close()
		s, text := p.newSequence(), ""
		s.api("STREAM.CREATE.S", `{"name":"S"}`)
		for i := range 100 {
			text += publication("S", fmt.Sprint("reply.p", i), "", "x")
		}
		if s.do(caller, text); s.difference != "" {
			t.Error(s.difference)
		}
	})
}
