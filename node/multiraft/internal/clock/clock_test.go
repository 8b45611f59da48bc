package clock_test

import (
	"testing"

	"pgregory.net/rapid"

	"weir/node/multiraft/internal/clock"
	"weir/spec/ident"
	_ "weir/spec/testseed"
)

const second = int64(1e9)

// server is one server of a simulated cluster.
type server struct {
	clock clock.Clock
	boot  int64 // true time at which its monotone clock showed 0
	ahead int64 // of its wall clock
}

func (s *server) mono(now int64) int64 { return now - s.boot }
func (s *server) wall(now int64) int64 { return now + s.ahead }

// ask has one server ask another: the answer is read at some time within the exchange.
func ask(t *rapid.T, from, to *server, id ident.Server, now int64) {
	round := rapid.SampledFrom([]int64{1e6, 1e6, 50e6, 400e6, 3 * second}).Draw(t, "round")
	read := now - rapid.Int64Range(0, round).Draw(t, "read")
	from.clock.Heard(id, from.mono(now-round), from.mono(now), to.wall(read))
}

// TestMinorityOfClocksDecidesNothing steps the clocks of fewer than half of the servers wherever it likes, also before they start.
// Every server's time stays that of the majority.
func TestMinorityOfClocksDecidesNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.SampledFrom([]int{3, 4, 5}).Draw(t, "servers")
		wrong := rapid.IntRange(0, (n-1)/2).Draw(t, "wrong")
		now := 1_700_000_000 * second
		steps := []int64{0, 100e6, 3 * second, -3 * second, 3600 * second, -86400 * second}
		servers := make([]server, n)
		for i := range servers {
			s := &servers[i]
			s.boot = now - rapid.Int64Range(0, 100*second).Draw(t, "boot")
			if i < wrong {
				s.ahead = rapid.SampledFrom(steps).Draw(t, "ahead")
			}
			s.clock = clock.New(s.mono(now), s.wall(now))
		}
		exchange := func() {
			for range 3 {
				now += 100e6
				for i := range servers {
					for j := range servers {
						if i != j {
							ask(t, &servers[i], &servers[j], ident.Server(j+1), now)
						}
					}
				}
			}
		}
		for i := range servers { // each has heard every other once at least
			for j := range servers {
				if i != j {
					servers[i].clock.Heard(ident.Server(j+1), servers[i].mono(now), servers[i].mono(now), servers[j].wall(now))
				}
			}
		}
		last := make([]int64, n)
		for range rapid.IntRange(1, 20).Draw(t, "steps") {
			now += rapid.Int64Range(1, 5*second).Draw(t, "pass")
			if wrong > 0 && rapid.Bool().Draw(t, "step") {
				servers[rapid.IntRange(0, wrong-1).Draw(t, "who")].ahead = rapid.SampledFrom(steps).Draw(t, "ahead")
			}
			for i := range servers {
				s := &servers[i]
				got := s.clock.Read(s.mono(now), s.wall(now))
				if off := got - now; off > 5*clock.Tolerance/2 || off < -5*clock.Tolerance/2 {
					t.Fatalf("server %d of %d is %d ms off, its own clock %d ms", i, n, off/1e6, s.ahead/1e6)
				}
				if got < last[i] {
					t.Fatalf("the time of server %d goes back by %d ms", i, (last[i]-got)/1e6)
				}
				last[i] = got
				if far := s.ahead > 3*clock.Tolerance || s.ahead < -3*clock.Tolerance; far != (s.clock.Ahead() != 0) && (far || i >= wrong) {
					t.Fatalf("server %d is %d ms ahead and says %d", i, s.ahead/1e6, s.clock.Ahead()/1e6)
				}
			}
			exchange()
		}
	})
}

// Of five servers, 4 and 5 are down. The local clock then goes wrong without a step that the server could see, so its previous cluster
// time is wrong too and must not outvote the two right clocks.
func TestTwoRightClocksOutvoteOneWhileOtherServersAreDown(t *testing.T) {
	const start, rounds = 1_700_000_000 * second, 30
	for _, test := range []struct {
		name string
		// paused is the time that both local clocks miss, and gains is what the local wall clock gains in each second.
		paused, gains int64
	}{
		{name: "the virtual machine was paused", paused: 15 * second},
		{name: "the clock drifts", gains: second / 2},
	} {
		c := clock.New(0, start)
		for _, server := range []ident.Server{2, 3, 4, 5} {
			c.Heard(server, 0, 0, start)
		}
		c.Forget(4)
		c.Forget(5)

		var off int64
		for round := range int64(rounds) {
			mono := (round + 1) * second
			own, right := start+mono+(round+1)*test.gains, start+mono+test.paused
			c.Read(mono, own)
			c.Heard(2, mono, mono, right)
			c.Heard(3, mono, mono, right)
			off = c.Read(mono, own) - right
		}
		if max(off, -off) > clock.Tolerance {
			t.Errorf("%s: the time is %d s off", test.name, off/second)
		}
	}
}

func TestServerAloneHasItsOwnClock(t *testing.T) {
	c := clock.New(0, 1000*second)
	if got := c.Read(second, 5000*second); got != 5000*second || c.Ahead() != 0 {
		t.Fatalf("after a step ahead: %d", got/second)
	}
	if got := c.Read(3*second, 1000*second); got != 1000*second {
		t.Fatalf("after a step back: %d", got/second)
	}
}

func TestTwoServersFollowAJumpOfNeither(t *testing.T) {
	c := clock.New(0, 1000*second)
	c.Heard(2, 0, 0, 1000*second)
	if got := c.Read(second, 5000*second); got != 1001*second || c.Ahead() != 3999*second {
		t.Fatalf("after a jump: %d, ahead by %d", got/second, c.Ahead()/second)
	}
	for i := range int64(8) {
		c.Heard(2, 2*second+i, 2*second+i, 5001*second) // the other one has jumped as well
	}
	if got := c.Read(2*second+8, 5001*second+8); got != 5001*second+8 || c.Ahead() != 0 {
		t.Fatalf("when both have jumped: %d", got/second)
	}
}

// TestOvertakenAnswersAreIgnored gives a restarted server the answers to pings of its previous run, which began a minute earlier.
func TestOvertakenAnswersAreIgnored(t *testing.T) {
	const boot, earlier, ms = 1_700_000_000 * second, 60 * second, second / 1000
	c := clock.New(0, boot)
	for _, answer := range []struct {
		name                     string
		sent, mono, behind, want int64
	}{
		{"current answers", 500 * ms, 502 * ms, 0, 0},
		{"answers to the previous run", 400 * ms, 504 * ms, earlier, 0},
		{"current answers of clocks that were set back", 600 * ms, 602 * ms, earlier, earlier},
	} {
		wall := boot + answer.sent + ms - answer.behind
		c.Heard(2, answer.sent, answer.mono, wall)
		c.Heard(3, answer.sent, answer.mono, wall)

		own := boot + answer.mono
		if got := own - c.Read(answer.mono, own); got != answer.want {
			t.Fatalf("after %s, the time is %d ms behind the local clock, want %d", answer.name, got/ms, answer.want/ms)
		}
	}
}

func TestALeapIsInDoubtUntilOtherClocksAreSampled(t *testing.T) {
	const start, minute, hour, leapAt = 1_700_000_000 * second, 60 * second, 3600 * second, 10 * second
	for _, test := range []struct {
		name    string
		servers int
		leap    int64
		// answers are the leaps of the other clocks that are sampled afterwards, and waits is the time that passes then.
		answers []int64
		waits   int64
		doubted bool
		ahead   int64
	}{
		{name: "no sample yet", servers: 3, leap: hour, doubted: true, ahead: hour},
		{name: "nobody answers", servers: 3, leap: hour, waits: hour - second, doubted: true, ahead: hour},
		{name: "nobody answers for as long as the leap", servers: 3, leap: hour, waits: hour, ahead: hour},
		{name: "nobody answers after a small correction", servers: 2, leap: 3 * second, waits: 3 * second, ahead: 3 * second},
		{name: "a step back shortens no life", servers: 3, leap: -hour, ahead: -hour},

		{name: "the local clock is wrong", servers: 2, leap: hour, answers: []int64{0}, ahead: hour},
		{name: "the local clock is wrong", servers: 3, leap: hour, answers: []int64{0, 0}, ahead: hour},
		// A suspend that the answering clock has missed looks the same.
		{name: "the local clock is wrong, and one server is silent", servers: 3, leap: hour, answers: []int64{0}, ahead: hour},
		{name: "the local clock is wrong, and two servers are silent", servers: 5, leap: hour, answers: []int64{0, 0}, ahead: hour},

		{name: "a suspend", servers: 2, leap: hour, answers: []int64{hour}},
		{name: "a suspend", servers: 3, leap: hour, answers: []int64{hour}},
		{name: "a suspend, and one answer", servers: 5, leap: hour, answers: []int64{hour}, doubted: true, ahead: hour},
		{name: "a suspend", servers: 5, leap: hour, answers: []int64{hour, hour}},
		{name: "a suspend that one clock has missed", servers: 3, leap: hour, answers: []int64{0, hour}},
		{name: "a suspend that one clock has missed", servers: 5, leap: hour, answers: []int64{0, hour}, doubted: true, ahead: hour},
		{name: "a suspend, and a slow clock answers", servers: 3, leap: hour, answers: []int64{minute}, doubted: true, ahead: hour - minute},
		{name: "a suspend, and the local clock is fast", servers: 3, leap: hour + minute, answers: []int64{hour, hour}, ahead: minute},
	} {
		c := clock.New(0, start)
		for other := range test.servers - 1 {
			c.Heard(ident.Server(other+1), second, second, start+second)
		}

		c.Read(leapAt, start+leapAt+test.leap)
		for i, leap := range test.answers {
			c.Heard(ident.Server(i+1), leapAt, leapAt, start+leapAt+leap)
		}
		c.Read(leapAt+test.waits, start+leapAt+test.waits+test.leap)

		if doubted := c.InDoubt(); doubted != test.doubted || c.Ahead() != test.ahead {
			t.Errorf("%s (%d servers): in doubt: %t, ahead by %d; want %t and %d",
				test.name, test.servers, doubted, c.Ahead(), test.doubted, test.ahead)
		}
	}
}

func TestDoubtEndsForGood(t *testing.T) {
	const start, hour, leapAt = 1_700_000_000 * second, 3600 * second, 10 * second
	for name, end := range map[string]func(*clock.Clock) (ahead int64){
		"another clock refutes the leap": func(c *clock.Clock) int64 {
			c.Heard(1, 2*leapAt, 2*leapAt, start+2*leapAt)
			return hour
		},
		"the local clock is corrected": func(*clock.Clock) int64 { return 0 },
	} {
		c := clock.New(0, start)
		c.Heard(1, second, second, start+second)
		c.Read(leapAt, start+leapAt+hour)

		ahead := end(&c)
		c.Forget(1)
		if now := c.Read(3*leapAt, start+3*leapAt+ahead); c.InDoubt() || now != start+3*leapAt {
			t.Errorf("%s: in doubt: %t, and the time is off by %d", name, c.InDoubt(), now-start-3*leapAt)
		}
	}
}
