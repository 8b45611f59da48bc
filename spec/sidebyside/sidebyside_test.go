package sidebyside

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// batch is how many sequences two servers live for: with -v each batch reports when it is through.
	batch = 50
	// stepsMax bounds the steps of a sequence.
	stepsMax = 50
)

func TestMain(m *testing.M) {
	coarseTimeUsers.Store(1)
	runtime.GOMAXPROCS(1) // goroutines of the reference server race otherwise, and it takes twice as long
	os.Exit(m.Run())
}

// number reads a setting of a long run from the environment.
func number(t *testing.T, name string, otherwise int) int {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// TestSequencesAreAnsweredAlike runs a few random sequences; SIDE_BY_SIDE=10000 and SIDE_BY_SIDE_FROM ask for others. The number of a
// sequence is its seed.
func TestSequencesAreAnsweredAlike(t *testing.T) { runSequences(t, kinds, 20) }

// TestChangesAreAnsweredAlike does the same with backups and restores, and updates of copies and retention.
func TestChangesAreAnsweredAlike(t *testing.T) { runSequences(t, changingKinds, 12) }

func runSequences(t *testing.T, kinds []kind, usual int) {
	from, count := number(t, "SIDE_BY_SIDE_FROM", 0), number(t, "SIDE_BY_SIDE", usual)
	for first := from; first < from+count; first += batch {
		last := min(first+batch, from+count) - 1
		t.Run(fmt.Sprintf("%d-%d", first, last), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startPair(t)
				defer p.reference.close()
				for seed := first; seed <= last; seed++ {
					if s := p.runSequence(seed, &kinds[seed%len(kinds)]); s.explanation != "" {
						t.Logf("sequence %d ends after %d steps at a known difference: %s", seed, len(s.steps), s.explanation)
					} else if s.difference != "" {
						t.Errorf("sequence %d: the servers differ for %s", seed, p.reduce(s))
					}
				}
			})
		})
	}
}

// newSequence begins a sequence whose stream and subjects have names of their own.
func (p *pair) newSequence() *sequence {
	p.sequences++
	s := &sequence{pair: p, name: fmt.Sprintf("R%06d", p.sequences)}
	p.send(receiver, fmt.Sprintf("SUB %s_in.p1 p1\r\nSUB %[1]s_in.p2 p2\r\nSUB %[1]s_to.c1 d1\r\nSUB %[1]s_to.c2 d2\r\nSUB %[1]s_to.c3 d3\r\n", s.name))
	return s
}

// runSequence takes random steps until the servers differ, or stepsMax of them.
func (p *pair) runSequence(seed int, of *kind) *sequence {
	s := p.newSequence()
	defer p.clear(s)
	s.random = rand.New(rand.NewPCG(uint64(seed), 0))
	s.orderly, s.aging = pick(s, false, false, false, true), pick(s, false, true)
	s.filter = s.drawFilter()
	for _, tail := range pick(s, []string{".a", ".b"}, []string{".a.>", ".c"}, []string{".*.x", ".*"}, []string{".a.*", ".*"}) {
		s.filters = append(s.filters, s.name+tail) // no two of them select one subject
	}
	s.kind = of
	s.policy = pick(s, "overflow", "pinned_client", "prioritized")
	s.pinsExpire = pick(s, true, false)
	if s.kind.name == "schedules" { // messages come by themselves, a little earlier in one of the servers
		s.orderly, s.aging = false, true
	}
	s.putStream("CREATE")
	if s.kind.begin != nil {
		s.kind.begin(s)
	}
	for n := 5 + s.random.IntN(stepsMax-5); n > 0 && s.difference == ""; n-- {
		if len(s.kind.actions) > 0 && pick(s, true, false) {
			pick(s, s.kind.actions...)(s)
		} else {
			pick(s, actions...)(s)
		}
	}
	s.api("STREAM.INFO."+s.stream(), `{"subjects_filter":">","deleted_details":true}`)
	s.api("CONSUMER.LIST."+s.stream(), "")
	return s
}

// clear removes what a sequence left.
func (p *pair) clear(s *sequence) {
	p.send(receiver, "UNSUB p1\r\nUNSUB p2\r\nUNSUB d1\r\nUNSUB d2\r\nUNSUB d3\r\n")
	for _, copied := range []string{"M", "T", "A"} {
		p.send(caller, publication("$JS.API.STREAM.DELETE."+s.name+copied, "none", "", ""))
	}
	p.sleep(max(time.Until(s.pausedUntil), 0) + time.Second)
	for _, client := range []int{caller, receiver, observer} {
		p.reference.read(client)
		p.weir.read(client)
	}
}
