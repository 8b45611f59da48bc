package testcluster

import (
	"bytes"
	"slices"
	"strconv"

	"weir/transport/wire"
)

// canonicalize reorders operations that a client sent at one instant, where nats.go leaves their order to chance.
func canonicalize(ops []wire.Op) {
	postponeDeletions(ops)
	sortSubscriptions(ops)
}

var deletePrefix = []byte("$JS.API.CONSUMER.DELETE.")

// postponeDeletions moves requests that delete a consumer to the end. When nats.go resets an ordered consumer, one goroutine deletes the
// old consumer while another creates the new one. A deletion stays ahead of any operation that names its consumer.
func postponeDeletions(ops []wire.Op) {
	end := len(ops)
	for i, op := range slices.Backward(ops) {
		if len(op.Reply) == 0 || !bytes.HasPrefix(op.Subject, deletePrefix) {
			continue
		}
		consumer := op.Subject[len(deletePrefix)-1:] // ".STREAM.CONSUMER"
		if slices.ContainsFunc(ops[i+1:end], func(later wire.Op) bool { return namesConsumer(later.Subject, consumer) }) {
			continue
		}
		copy(ops[i:], ops[i+1:end])
		end--
		ops[end] = op
	}
}

func namesConsumer(subject, consumer []byte) bool {
	_, rest, found := bytes.Cut(subject, consumer)
	return found && (len(rest) == 0 || rest[0] == '.')
}

// sortSubscriptions puts neighboring subscriptions in the order of their numbers: after a reconnect nats.go sends them in a random one.
func sortSubscriptions(ops []wire.Op) {
	about := func(op *wire.Op) bool { return op.Kind == wire.KindSub || op.Kind == wire.KindUnsub }
	for len(ops) > 0 {
		n := 0
		for n < len(ops) && about(&ops[n]) {
			n++
		}
		slices.SortStableFunc(ops[:n], func(a, b wire.Op) int {
			if d := len(a.Sid) - len(b.Sid); d != 0 {
				return d
			}
			return bytes.Compare(a.Sid, b.Sid)
		})
		ops = ops[min(n+1, len(ops)):]
	}
}

// firstOpLen returns the length of the first operation in a server's output, with its payload. It is len(data) if that is incomplete.
func firstOpLen(data []byte) int {
	line, _, _ := bytes.Cut(data, []byte("\r\n"))
	n := len(line) + 2
	if bytes.HasPrefix(line, []byte("MSG ")) || bytes.HasPrefix(line, []byte("HMSG ")) {
		size, _ := strconv.ParseUint(string(line[bytes.LastIndexByte(line, ' ')+1:]), 10, 30)
		n += int(size) + 2
	}
	return min(n, len(data))
}
