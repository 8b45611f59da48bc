package host

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/node/event"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

func TestClientsAreClassifiedByOperationsAndBytes(t *testing.T) {
	large := make([]byte, sharedOpsMax*bytesPerWeight)
	for _, c := range []struct {
		in        event.Input
		contested bool
		lane      inputLane
		weight    int
	}{
		{event.Input{Ops: make([]wire.Op, smallOpsMax)}, false, smallLane, smallOpsMax},
		{event.Input{Packets: make([]mqttwire.Packet, smallOpsMax+1)}, false, mediumLane, smallOpsMax + 1},
		{event.Input{Ops: []wire.Op{{Payload: large}}}, false, mediumLane, sharedOpsMax + 1},
		{event.Input{Packets: []mqttwire.Packet{{Payload: large}}}, false, mediumLane, sharedOpsMax + 1},
		{event.Input{Ops: make([]wire.Op, sharedOpsMax+1)}, false, bulkLane, sharedOpsMax + 1},
		{event.Input{Ops: make([]wire.Op, wire.BatchMax)}, true, mediumLane, sharedOpsMax},
	} {
		q := queuedInput{inputs: []event.Input{c.in}}
		if q.classify(c.contested); q.lane != c.lane || q.weight != c.weight {
			t.Errorf("%d operations get lane %v and weight %d, want %d and %d", operationsOf(&c.in), q.lane, q.weight, c.lane, c.weight)
		}
	}
}

// laneLetters names the lanes in their order: disk or route, small, medium, bulk and timer.
const laneLetters = "dsmbt"

// laneWeights let two small clients share a step, and four medium ones.
var laneWeights = [laneCount]int{smallLane: sharedOpsMax / 2, mediumLane: longWeightMax / 4, bulkLane: 2 * longWeightMax}

func TestStepsOfTheQueue(t *testing.T) {
	for _, c := range []struct {
		name, waiting string
		returning     string // lanes whose inputs are queued again after their step
		contested     bool
		want          string
	}{
		{name: "small clients go first", waiting: "bbbsd", want: "ds b b b"},
		{name: "small clients wait for no long step in the midst of a round", waiting: "tsssss", want: "ss ss s t"},
		{name: "leftover work follows each batch", waiting: "bbbt", returning: "t", want: "t b t b t b t t"},
		{name: "medium clients share a step", waiting: "bbmmmmm", want: "mmmm b m b"},
		{name: "competing accounts do not", waiting: "mmm", contested: true, want: "m m m"},
		{name: "nobody starves", waiting: "dsmbt", returning: "dsmbt", want: "ds t ds m ds t ds b"},
	} {
		var q inputQueue
		for _, letter := range c.waiting {
			l := inputLane(strings.IndexRune(laneLetters, letter))
			q.push(&queuedInput{lane: l, weight: laneWeights[l]})
		}

		var steps []string
		for len(steps) < 8 && !q.resign() {
			step := ""
			for _, in := range q.takeStep(nil, c.contested) {
				step += laneLetters[in.lane : in.lane+1]
				if strings.Contains(c.returning, step[len(step)-1:]) {
					q.push(in)
				}
			}
			steps = append(steps, step)
		}
		if got := strings.Join(steps, " "); got != c.want {
			t.Errorf("%s: the steps are %q, want %q", c.name, got, c.want)
		}
	}
}

// Senders in all lanes come back at random. The first input of a lane must not wait for more than four rounds, however many wait elsewhere.
func TestNoLaneStarves(t *testing.T) {
	const senders, roundsMax = 40, 4
	rng := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		var q inputQueue
		var away []*queuedInput
		for range senders {
			l := inputLane(rng.IntN(int(laneCount)))
			away = append(away, &queuedInput{lane: l, weight: laneWeights[l]})
		}

		var lines [laneCount][]*queuedInput
		var longSteps [laneCount]int // since the lane was last served or empty
		promptSteps, served := 0, false
		for range 300 {
			away = slices.DeleteFunc(away, func(in *queuedInput) bool {
				if served && rng.IntN(3) == 0 {
					return false
				}
				if q.push(in) == served {
					t.Fatalf("the queue is served: %v, and so is the duty of a new sender", served)
				}
				served, lines[in.lane] = true, append(lines[in.lane], in)
				return true
			})

			taken := q.takeStep(nil, false)
			if taken[0].lane > smallLane {
				waited := lines[:]
				if q.smallDue > 0 { // a step in the midst of a round takes no other long step's turn
					waited = lines[:mediumLane]
				} else {
					promptSteps = 0
				}
				for l := range waited {
					longSteps[l] += min(len(lines[l]), 1)
				}
			} else if len(lines[mediumLane])+len(lines[bulkLane])+len(lines[timerLane]) > 0 {
				promptSteps++
			}
			for _, in := range taken {
				if in != lines[in.lane][0] {
					t.Fatalf("lane %v is out of order", in.lane)
				}
				lines[in.lane], longSteps[in.lane] = lines[in.lane][1:], 0
			}
			if slices.Max(longSteps[:]) >= roundsMax || max(longSteps[serverLane], longSteps[smallLane]) > 1 || promptSteps > senders {
				t.Fatalf("the lanes have waited for %v long steps, and a long step for %d prompt ones", longSteps, promptSteps)
			}
			away, served = append(away, taken...), !q.resign()
		}
	}
}

// All clients send again as soon as they have been served. The small and the medium clients then get about equal shares, so that neither
// waits for much more than twice the work of its own kind. Bulk clients go on getting a step in every round.
func TestSmallAndMediumClientsShareTheEngine(t *testing.T) {
	const smallClients = 2000
	for _, c := range []struct {
		clients, weight int
		contested       bool
	}{
		{clients: 100, weight: 257},
		{clients: 200, weight: 20},
		{clients: 200, weight: 20, contested: true},
		{clients: 1, weight: 1025},
	} {
		var q inputQueue
		for range smallClients {
			q.push(&queuedInput{lane: smallLane, weight: 1})
		}
		for range c.clients {
			q.push(&queuedInput{lane: mediumLane, weight: c.weight})
		}
		q.push(&queuedInput{lane: bulkLane, weight: 1})

		var served [laneCount]int
		for served[smallLane] < 50*smallClients {
			for _, in := range q.takeStep(nil, c.contested) {
				served[in.lane] += in.weight
				q.push(in)
			}
		}
		if small, medium := served[smallLane], served[mediumLane]; medium < small*2/3 || medium > small*11/10 || served[bulkLane] < 45 {
			t.Errorf("%+v: in 50 rounds, the lanes get the weights %v", c, served)
		}
	}
}
