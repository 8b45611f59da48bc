package isolation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"weir/node/broker/exports"
	"weir/node/config"
	"weir/node/config/syntax"
	"weir/spec/natsserver"
)

// target is a system under test with the clients of a scenario.
type target interface {
	// send writes protocol text as a client, and returns when it has taken effect.
	send(client int, text string)
	// read returns what a client has received since the last call.
	read(client int) string
}

func must(t *testing.T, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

func setting(t *testing.T, name string, otherwise uint64) uint64 {
	if os.Getenv(name) == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(os.Getenv(name), 10, 64)
	must(t, err)
	return n
}

// validAccounts draws accounts and removes the imports that Weir rejects. It verifies that Weir rejects an import as unauthorized if
// and only if the specification does.
func validAccounts(t *testing.T, g generator) []exports.Account {
	s := scenario{accounts: g.accounts()}
	problems := exports.Check(s.accounts)
	for _, a := range s.accounts {
		for n, i := range a.Imports {
			rejected := slices.ContainsFunc(problems, func(p exports.Problem) bool {
				return p.Account == a.Name && p.Import == n && errors.Is(p.Err, exports.ErrNotExported)
			})
			if rejected == authorized(s.account(i.Account), a.Name, i) {
				t.Fatalf("import %d of account %s: rejected is %v\n%v", n, a.Name, rejected, &s)
			}
		}
	}
	for ; len(problems) > 0; problems = exports.Check(s.accounts) {
		a, n := s.account(problems[0].Account), problems[0].Import
		a.Imports = slices.Delete(a.Imports, n, n+1)
	}
	return s.accounts
}

func (s *scenario) subscribe(on target) {
	for i, c := range s.clients {
		text := fmt.Sprintf(`CONNECT {"verbose":false,"echo":%v,"user":"u%d","pass":"p"}`+"\r\n", !c.noEcho, i)
		for sid, sub := range c.subs {
			text += fmt.Sprintf("SUB %s %s %d\r\n", sub.pattern, sub.queue, sid)
		}
		on.send(i, text)
	}
}

// tally counts deliveries, to show that the cases are not vacuous.
type tally struct{ deliveries, acrossAccounts int }

// verify sends the publishes of a scenario and compares their deliveries with the specification.
func (s *scenario) verify(on target, count *tally) error {
	for n, p := range s.publishes {
		on.send(p.client, fmt.Sprintf("PUB %s 1\r\n%d\r\n", p.subject, n))
	}
	got := make([][]delivery, len(s.publishes))
	for client := range s.clients {
		lines := strings.Split(on.read(client), "\r\n")
		for i, line := range lines {
			if !strings.HasPrefix(line, "MSG ") {
				continue
			}
			fields, n := strings.Fields(line), lines[i+1][0]-'0' // sids and payloads are single digits
			got[n] = append(got[n], delivery{client, int(fields[2][0] - '0'), fields[1]})
			if count.deliveries++; s.clients[client].account != s.clients[s.publishes[n].client].account {
				count.acrossAccounts++
			}
		}
	}
	for n, p := range s.publishes {
		if want := s.expect(p); !satisfies(got[n], want) {
			return fmt.Errorf("u%d publishes to %s\ngot  %v\nwant %v\n%v", p.client, p.subject, got[n], want, s)
		}
	}
	return nil
}

func (c tally) report(t *testing.T, cases uint64) {
	t.Logf("%d cases, %d deliveries, %d of them to another account", cases, c.deliveries, c.acrossAccounts)
	if cases >= 100 && c.acrossAccounts < int(cases) {
		t.Error("too few messages cross accounts for the test to be meaningful")
	}
}

func TestWeirFollowsSpecification(t *testing.T) {
	from, cases := setting(t, "ISOLATION_FROM", 0), setting(t, "ISOLATION_CASES", 2000)
	var count tally
	for seed := from; seed < from+cases; seed++ {
		g := generator{rand.New(rand.NewPCG(seed, 0))}
		s := g.scenario(validAccounts(t, g))
		initial, reload := s.accounts, g.oneIn(4)
		if reload {
			initial = validAccounts(t, g)
		}
		weir := startWeir(t, s, initial, g.Rand)
		if s.subscribe(weir); reload {
			weir.reload(s.accounts)
		}
		if err := s.verify(weir, &count); err != nil {
			t.Fatalf("case %d (reload %v): %v", seed, reload, err)
		}
	}
	count.report(t, cases)
}

// TestReferenceAgrees gives both servers the same configuration file and the same traffic.
func TestReferenceAgrees(t *testing.T) {
	natsserver.Require(t)
	cases, rejected, omitted := setting(t, "ISOLATION_REFERENCE_CASES", 100), 0, 0
	var count tally
	for seed, done := setting(t, "ISOLATION_FROM", 0), uint64(0); done < cases; seed++ {
		g := generator{rand.New(rand.NewPCG(seed, 0))}
		s := g.scenario(validAccounts(t, g))
		omitted += s.omitDifferences()
		ref, err := startReference(t, s)
		if err != nil {
			if !stricterReference.MatchString(err.Error()) {
				t.Fatalf("case %d: %v\n%v", seed, err, s)
			}
			rejected++
			continue
		}
		s.subscribe(ref)
		s.groupsSpanImports = true
		err = s.verify(ref, &count)
		s.groupsSpanImports = false
		if ref.close(); err != nil {
			t.Errorf("case %d, reference server: %v", seed, err)
		}
		weir := startWeir(t, s, parseAccounts(t, s.config()), g.Rand)
		s.subscribe(weir)
		if err := s.verify(weir, &tally{}); err != nil {
			t.Fatalf("case %d, Weir: %v", seed, err)
		}
		done++
	}
	count.report(t, cases)
	t.Logf("the reference server rejected %d more configurations; known differences omitted %d imports, subscriptions and publishes", rejected, omitted)
}

func parseAccounts(t *testing.T, text string) []exports.Account {
	tree, err := syntax.Parse("", text, syntax.Host{})
	must(t, err)
	c := config.Default()
	_, err = c.Apply(tree)
	must(t, err)
	return c.Shared()
}
