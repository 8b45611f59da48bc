package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
)

// failingSources returns what the servers of the hub and the sites say about their mirrors and sources.
func (f *linkedSites) failingSources() (texts []string) {
	for _, r := range slices.Concat(f.hub.rigs, f.sites) {
		for _, p := range monitor.Problems(source{r}) {
			if p.Kind == monitor.ProblemSourceFailing {
				texts = append(texts, p.What)
			}
		}
	}
	return texts
}

// The permissions are those that nats-server needs. Each case leaves out one of them, or none.
func TestCopyOverALinkWorksOrNamesTheSubjectThatIsBarred(t *testing.T) {
	for _, kind := range []struct{ name, config, deliveries string }{
		{"source", `"sources":[{"name":"O","external":{"api":%q}}]`, "$JS.S.*"},
		{"mirror", `"mirror":{"name":"O","external":{"api":%q}}`, "$JS.M.*"},
		{"source with a prefix", `"sources":[{"name":"O","external":{"api":%q,"deliver":"d"}}]`, "d.S.*"},
	} {
		for _, domain := range []string{"site0", "hub"} {
			api := "$JS." + domain + ".API"
			request := api + ".CONSUMER.CREATE.O"
			for _, barred := range []string{"", request, "$JSC.R.*", kind.deliveries} {
				t.Run(fmt.Sprint(kind.name, " of ", domain, " without ", barred), func(t *testing.T) {
					allow := func(subjects ...string) auth.Rules {
						return auth.Rules{Allow: slices.DeleteFunc(append(subjects, "chatter"), func(s string) bool { return s == barred })}
					}
					link := auth.PermissionsConfig{Subscribe: allow(request, "$JS.FC.>"), Publish: allow("$JSC.R.*", kind.deliveries)}
					if domain == "hub" {
						link.Subscribe, link.Publish = link.Publish, link.Subscribe
					}
					users := usersNamed(t, map[string]auth.PermissionsConfig{"link": link})

					// One of the two servers of the hub does not lead the stream there.
					for server := range 2 {
						f := newLinkedSites(t, users, 0)
						origin, copier := f.addSite(server, users, event.Uplink{User: "link"}), f.hub.rigs[0]
						if domain == "hub" {
							origin, copier = copier, origin
						}
						f.must(origin, "STREAM.CREATE.O", `{"name":"O","subjects":["o"]}`)
						f.ask(origin, "admin", "o", "x")
						f.login(copier, "admin", "*.*.*.*.*.*", "chatter") // so the request has a subscriber, and the link is never silent
						f.must(copier, "STREAM.CREATE.C", `{"name":"C",`+fmt.Sprintf(kind.config, api)+`}`)
						chatterer := f.login(origin, "admin")
						for range 9 {
							origin.pub(chatterer, "chatter", "_INBOX.none", "")
							f.runFor(time.Second)
						}

						copied, problems := f.holds(copier, "C", "o"), f.failingSources()
						namesIt := func(text string) bool { return strings.Contains(text, "subjects pass: "+barred+" ") }
						if barred == "" && (!copied || len(problems) > 0) || barred != "" && (copied || !slices.ContainsFunc(problems, namesIt)) {
							t.Errorf("with the link at server %d: copied is %t, and the problems are %q", server, copied, problems)
						}
					}
				})
			}
		}
	}
}

// An operator who looks into the permissions of a link is likely to subscribe to these subjects.
func TestSiteCopiesBesideSubscribersOfTheResponses(t *testing.T) {
	users := usersNamed(t, map[string]auth.PermissionsConfig{"link": {
		Publish:   auth.Rules{Allow: []string{"$JS.hub.API.CONSUMER.>", "$JS.FC.>"}},
		Subscribe: auth.Rules{Allow: []string{"$JSC.R.>", "$JS.S.>"}},
	}})
	for _, where := range []string{"at the hub", "at another site"} {
		f := newLinkedSites(t, users, 0)
		hub := f.hub.rigs[0]
		site, listener := f.addSite(0, users, event.Uplink{User: "link"}), hub
		if where != "at the hub" {
			listener = f.addSite(1, users, event.Uplink{User: "admin"})
		}
		f.login(listener, "admin", "$JSC.R.>", "$JS.S.>")

		f.must(hub, "STREAM.CREATE.O", `{"name":"O","subjects":["o"]}`)
		f.ask(hub, "admin", "o", "x")
		f.must(site, "STREAM.CREATE.C", `{"name":"C","sources":[{"name":"O","external":{"api":"$JS.hub.API"}}]}`)
		f.runFor(3 * time.Second)
		if !f.holds(site, "C", "o") {
			t.Errorf("with a subscriber %s nothing is copied, and the log is %s", where, &f.log)
		}
	}
}

// The hub does not know the deny_exports of a site.
func TestSourceNamesTheSubjectOnWhichNothingArrives(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	site := f.addSite(0, users, event.Uplink{User: "admin", DenyExports: []string{"$JS.S.>"}})
	f.must(site, "STREAM.CREATE.O", `{"name":"O","subjects":["o"]}`)
	f.must(f.hub.rigs[0], "STREAM.CREATE.C", `{"name":"C","sources":[{"name":"O","external":{"api":"$JS.site0.API"}}]}`)
	f.runFor(9 * time.Second)
	if problems := f.failingSources(); len(problems) != 1 || !strings.Contains(problems[0], "nothing arrives on $JS.S.*") {
		t.Errorf("the problems are %q", problems)
	}
}

func TestSitesWithOneDomainAreReportedOnceASourceNamesIt(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	expect := func(when string, want int) {
		t.Helper()
		f.runFor(3 * time.Second)
		problems := f.failingSources()
		if len(problems) != want || want > 0 && !strings.Contains(problems[0], `2 sites have the domain "site0" ("site0" and "site2")`) {
			t.Errorf("%s: the problems are %q", when, problems)
		}
	}
	const copier = `{"name":"C","sources":[{"name":"O","external":{"api":"$JS.site0.API"}}]}`

	f.must(f.addSite(0, users, event.Uplink{User: "admin"}), "STREAM.CREATE.O", `{"name":"O"}`)
	f.login(f.addSite(1, users, event.Uplink{User: "admin"}), "admin", "$JS.>")
	f.must(f.hub.rigs[0], "STREAM.CREATE.C", copier)
	expect("beside a site that only listens", 0)

	f.addSite(1, users, event.Uplink{User: "admin"}, func(c *engine.Config) { c.JetStream.Domain = "site0" })
	expect("with a clone", 1)

	f.must(f.hub.rigs[0], "STREAM.DELETE.C", "")
	expect("without the source", 0)
}
