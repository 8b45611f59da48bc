package totals

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// The outputs. The bucket has one key, which workers update by compare-and-set, and the counter has one subject. The queue is a work queue
// that nobody consumes. It gets two shipments for each order.
const (
	bucket  = "TOTALS_BUCKET"
	counter = "TOTALS_COUNTER"
	queue   = "TOTALS_QUEUE"
)

// ordersField is a header of the scenario's own, in which a write lists its orders.
const ordersField = "Orders"

// output is a stream that the workers write to, with what they have sent to it and what it has answered.
type output struct {
	name string
	// options are JSON members of its configuration, and labels name the writes of one order.
	options string
	labels  []string

	// sent has the distinct inputs that writes have named.
	sent []sentInput
	// stored has the writes that were acknowledged as new, and that no restore has undone.
	stored []storedWrite
	// refused has the inputs that were too old for the stream to tell. They count once or not at all.
	refused map[labelled]bool
}

// labelled is an order under a label.
type labelled struct {
	order int
	label string
}

// String implements fmt.Stringer.
func (l labelled) String() string {
	return strings.TrimSpace(fmt.Sprint("order ", l.order, " ", l.label))
}

type sentInput struct {
	labelled
	// time is the timestamp of the order in the input.
	time int64
}

type storedWrite struct {
	labelled
	seq uint64
}

func newOutput(name, options string, labels ...string) *output {
	return &output{name: name, options: options, labels: labels, refused: map[labelled]bool{}}
}

// hasRefused reports whether an order was too old under a label, or in an atomic batch, which has no label.
func (o *output) hasRefused(order int, label string) bool {
	return o.refused[labelled{order, label}] || o.refused[labelled{order, ""}]
}

// amountBits gives each order a hexadecimal digit of its own in a total. So the total 0x1021 counts order 1 twice, and lacks order 2.
const amountBits = 4

func amountOf(order int) *big.Int { return new(big.Int).Lsh(big.NewInt(1), uint(amountBits*order)) }

// storedMessage is the answer to a get. Its Seq is 0 if there is no such message.
type storedMessage struct {
	Seq     uint64
	Subject string
	Header  []byte `json:"hdrs"`
	Data    []byte
}

func (o *output) get(c scenario.Client, format string, args ...any) storedMessage {
	return scenario.Query[struct{ Message storedMessage }](c, scenario.API("STREAM.MSG.GET."+o.name, format, args...), messageNotFound).Message
}

// totalSubject is the only subject of the bucket or the counter.
func (o *output) totalSubject() string { return o.name + ".total" }

// total returns the value of the bucket or the counter, and its revision. The bucket has the payloads of a counter.
func (o *output) total(c scenario.Client) (total *big.Int, revision uint64) {
	m := o.get(c, `{"last_by_subj":%q}`, o.totalSubject())
	total = new(big.Int)
	total.SetString("0"+strings.TrimSuffix(strings.TrimPrefix(string(m.Data), `{"val":"`), `"}`), 10)
	return total, m.Seq
}

func shipmentSubject(order int, label string) string {
	return fmt.Sprint(queue, ".", label, ".", order)
}

// count returns how often the output counts each of the first orders under a label.
func (o *output) count(c scenario.Client, label string, orders int) []int {
	counts := make([]int, orders)
	if o.name == queue {
		info := scenario.Query[struct {
			State struct{ Subjects map[string]int }
		}](c, scenario.API("STREAM.INFO."+queue, `{"subjects_filter":">"}`))
		for order := range counts {
			counts[order] = info.State.Subjects[shipmentSubject(order, label)]
		}
		return counts
	}

	total, _ := o.total(c)
	for order := range counts {
		digit := new(big.Int).Rsh(total, uint(amountBits*order))
		counts[order] = int(digit.And(digit, big.NewInt(1<<amountBits-1)).Int64())
	}
	return counts
}

// newerThan counts the other inputs of a reader that were sent, and whose timestamps are not earlier.
func (o *output) newerThan(in sentInput) (n int) {
	for _, other := range o.sent {
		if other != in && other.label == in.label && other.time >= in.time {
			n++
		}
	}
	return n
}

// storedAt returns the sequence under which an input was acknowledged, or 0.
func (o *output) storedAt(in labelled) uint64 {
	if i := slices.IndexFunc(o.stored, func(w storedWrite) bool { return w.labelled == in }); i >= 0 {
		return o.stored[i].seq
	}
	return 0
}

// whyNoOriginal returns why a sequence cannot be that of the write which a duplicate repeats, or "". For a write of several inputs, it is
// the highest of their sequences.
func (o *output) whyNoOriginal(c scenario.Client, w *write, seq uint64) string {
	for _, in := range w.inputs() {
		if known := o.storedAt(in.labelled); known > seq || known != 0 && known != seq && len(w.orders) == 1 {
			return fmt.Sprintf("order %d was stored at sequence %d", in.order, known)
		}
	}

	m := o.get(c, `{"seq":%d,"next_by_subj":">"}`, seq)
	if m.Seq > seq && seq > 0 && o.name == bucket {
		return "" // A later total has replaced the original.
	}
	listed := strings.Fields(response.Field(m.Header, ordersField))
	hasOrder := slices.ContainsFunc(w.orders, func(d delivery) bool { return slices.Contains(listed, strconv.Itoa(d.order)) })
	if m.Seq != seq || m.Subject != w.subject || !hasOrder {
		return fmt.Sprintf("the first message from there on has the sequence %d, the subject %q and the orders %v", m.Seq, m.Subject, listed)
	}
	return ""
}

// rollBack forgets the acknowledgements of the writes that a restore has undone.
func (o *output) rollBack(lastSeq uint64) {
	o.stored = slices.DeleteFunc(o.stored, func(w storedWrite) bool { return w.seq > lastSeq })
}
