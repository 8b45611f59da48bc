package host

import (
	"sync"
	"sync/atomic"

	"weir/node/event"
)

// Inputs that find the engine busy wait in lanes, so that a small request does not wait behind the batches of all bulk clients. Each lane is
// first in, first out. The queue is served in rounds:
//
//  1. Prompt steps take the small requests that are waiting when the round begins, the completions of the disk and the frames of the routes.
//  2. One long step serves the timer or a few clients with batches, in turn. Among these clients, the medium and the bulk lane take turns.
//
// Thousands of small clients make a round long, and one long step for each round would starve the medium lane. So that lane also gets a step
// in the midst of a round, whenever small requests of as much weight have overtaken it.
//
// The timer's step continues the leftover work of the engine. It follows each batch, so that a backlog stays in the sockets of the clients
// that cause it. Inside the engine, everybody would wait for that backlog.
//
// For example, with 50 bulk publishers waiting and leftover work in the engine, the steps are: leftover work, publisher 1, leftover work,
// publisher 2, and so on. A synchronous publish that arrives meanwhile is handled as soon as the running step has ended.
//
// The queue needs no bound of its own. An entry points into the buffer of a goroutine that waits until the entry has been stepped. So each
// connection, route and worker has at most one entry, and a connection is not read while it has one.

//go:generate go tool stringer -type=inputLane -output=enum_string.go

// inputLane is a class of waiting inputs.
type inputLane uint8

const (
	serverLane inputLane = iota // completions of the disk, and frames of routes
	smallLane                   // clients with at most smallOpsMax operations
	mediumLane                  // clients with at most sharedOpsMax operations
	bulkLane                    // all other clients
	timerLane                   // the step that the engine has asked for, which continues its leftover work
	laneCount
)

const (
	// smallOpsMax covers a request together with an ack or a subscription.
	smallOpsMax = 4
	// bytesPerWeight is the size of a payload that costs the engine about as much as one more operation.
	bytesPerWeight = 1 << 10
	// longWeightMax bounds the weight of the clients that share a long step. A single client may exceed it.
	longWeightMax = 256
)

// queuedInput is what one goroutine has for the engine.
type queuedInput struct {
	lane   inputLane
	weight int // the number of a client's operations, and more for large ones; 0 for all other inputs
	inputs []event.Input
	// mqttClient is the client ID of an MQTT connection, or empty.
	mqttClient string
	// admit, if not nil, is called under the engine's lock, right before the step. It may change the one input, or drop it by returning false.
	admit func(*event.Input) bool

	// taken is the number of a client's operations that need not be queued again. It is valid once stepped is done.
	taken   int
	stepped sync.WaitGroup
	single  [1]event.Input // memory for inputs
}

var queuedInputs = sync.Pool{New: func() any { return new(queuedInput) }}

// newQueued returns an entry for one input. The caller must recycle it.
func newQueued(in event.Input) *queuedInput {
	q := queuedInputs.Get().(*queuedInput)
	q.single[0] = in
	q.inputs = q.single[:]
	return q
}

func (q *queuedInput) recycle() {
	*q = queuedInput{}
	queuedInputs.Put(q)
}

// classify sets the lane and the weight of a client's input. contested says that several accounts compete, so that batches will be cut.
func (q *queuedInput) classify(contested bool) {
	in, bytes := &q.inputs[0], 0
	n := operationsOf(in)
	if contested {
		n = min(n, sharedOpsMax)
	}
	for i := range min(n, len(in.Ops)) {
		bytes += len(in.Ops[i].Header) + len(in.Ops[i].Payload)
	}
	for i := range min(n, len(in.Packets)) {
		bytes += len(in.Packets[i].Payload)
	}

	q.weight = n + bytes/bytesPerWeight
	switch {
	case n > sharedOpsMax:
		q.lane = bulkLane
	case n > smallOpsMax || q.weight > sharedOpsMax:
		q.lane = mediumLane
	default:
		q.lane = smallLane
	}
}

// operationsOf returns the number of operations or packets in the input of a client.
func operationsOf(in *event.Input) int { return len(in.Ops) + len(in.Packets) }

// keepFirst cuts the input of a client to n operations or packets.
func keepFirst(in *event.Input, n int) {
	if in.Kind == event.Packets {
		in.Packets = in.Packets[:n]
	} else {
		in.Ops = in.Ops[:n]
	}
}

// inputQueue holds the inputs that wait for the engine. It is safe for concurrent use.
//
// While it is not empty, exactly one goroutine is responsible for it. That duty begins when push returns true, may be passed on, and ends
// when resign returns true.
type inputQueue struct {
	// served says that a goroutine has that duty. It may be read without mu.
	served atomic.Bool

	mu      sync.Mutex
	lanes   [laneCount][]*queuedInput
	waiting int // in all lanes
	mqtt    mqttInputs

	// The state of the round.
	smallDue  int       // the inputs of smallLane that precede the next long step
	overtaken int       // the weight that smallLane has been served while mediumLane has been waiting for a step
	lastStep  inputLane // smallLane for a prompt step
	lastLong  inputLane
	lastBatch inputLane // mediumLane or bulkLane
}

// push adds an input, and reports whether the caller has to serve the queue.
func (q *inputQueue) push(in *queuedInput) (serves bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if in.mqttClient != "" {
		if q.mqtt == nil {
			q.mqtt = mqttInputs{}
		}
		q.mqtt.add(in)
	}
	q.lanes[in.lane] = append(q.lanes[in.lane], in)
	q.waiting++
	return !q.served.Swap(true)
}

// resign ends the duty to serve the queue if it is empty, and reports whether it is.
func (q *inputQueue) resign() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.served.Store(q.waiting > 0)
	return q.waiting == 0
}

// takeStep appends the inputs of the next step to dst. While accounts compete, long steps are as short as prompt ones.
func (q *inputQueue) takeStep(dst []*queuedInput, contested bool) []*queuedInput {
	q.mu.Lock()
	defer q.mu.Unlock()

	longWeight := longWeightMax
	if contested {
		longWeight = sharedOpsMax
	}
	if medium := q.lanes[mediumLane]; q.smallDue > 0 && len(medium) > 0 && q.overtaken >= max(longWeight, medium[0].weight) {
		q.lastBatch = mediumLane
		return q.take(dst, mediumLane, longWeight)
	}

	prompt := len(q.lanes[serverLane]) + len(q.lanes[smallLane])
	beginsRound := prompt == q.waiting || prompt > 0 && q.lastStep != smallLane
	if beginsRound && q.smallDue == 0 {
		q.smallDue = len(q.lanes[smallLane])
	}
	if beginsRound || q.smallDue > 0 {
		dst = q.take(dst, serverLane, 0)
		before := len(dst)
		dst = q.take(dst, smallLane, sharedOpsMax)
		q.smallDue = max(q.smallDue-(len(dst)-before), 0)
		q.lastStep = smallLane
		return dst
	}

	q.lastStep = q.nextLong()
	return q.take(dst, q.lastStep, longWeight)
}

// nextLong chooses the lane of a long step. One of these lanes must have an input.
func (q *inputQueue) nextLong() inputLane {
	hasMedium, hasBulk := len(q.lanes[mediumLane]) > 0, len(q.lanes[bulkLane]) > 0
	switch {
	case len(q.lanes[timerLane]) > 0 && (q.lastLong != timerLane || !hasMedium && !hasBulk):
		q.lastLong = timerLane
	case hasMedium && (q.lastBatch != mediumLane || !hasBulk):
		q.lastLong, q.lastBatch = mediumLane, mediumLane
	default:
		q.lastLong, q.lastBatch = bulkLane, bulkLane
	}
	return q.lastLong
}

// take moves the first input of a lane to dst, and further ones up to a total weight.
func (q *inputQueue) take(dst []*queuedInput, from inputLane, weightMax int) []*queuedInput {
	line, n, weight := q.lanes[from], 0, 0
	for ; n < len(line) && (n == 0 || weight+line[n].weight <= weightMax); n++ {
		weight += line[n].weight
		if line[n].mqttClient != "" {
			q.mqtt.remove(line[n])
		}
	}
	switch {
	case from == mediumLane:
		q.overtaken = 0
	case from == smallLane && len(q.lanes[mediumLane]) > 0:
		q.overtaken += weight
	}

	dst = append(dst, line[:n]...)
	clear(line[:n])
	q.waiting -= n
	if n < len(line) {
		q.lanes[from] = line[n:]
	} else {
		q.lanes[from] = line[:0] // keeps its memory
	}
	return dst
}
