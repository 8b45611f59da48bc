package failover

import (
	"encoding/json"
	"slices"

	"weir/sim/internal/sites"
)

// keyList is the start of a last_per_subject consumer. A client library takes as many messages for the list of keys as were pending at the
// consumer's creation. So an old value among those messages pushes another subject out of the list.
type keyList struct {
	// acked is the highest sequence that was acknowledged before the consumer was asked for.
	acked uint64
	// length is the number of keys that the response to the creation has promised.
	length int
	// subjects are those of the messages so far.
	subjects []string
}

// listedUpdates is how many messages a reader takes after its list.
const listedUpdates = 3

func (o *orderedReader) lists() bool { return o.style == listing || o.style == paging }

// noteLength reads the response to the creation.
func (o *orderedReader) noteLength(m *sites.Message) {
	var info struct {
		NumPending int `json:"num_pending"`
	}
	if err := json.Unmarshal(m.Payload, &info); err != nil {
		o.Fail(failed, "%v is described as %q", o, m)
	}
	o.list.length = info.NumPending
}

// inList reports whether the next message belongs to a list, and so may skip sequences.
func (o *orderedReader) inList() bool { return o.lists() && len(o.list.subjects) < o.list.length }

// checkListed checks the next message of a list, which has the sequence seq.
func (o *orderedReader) checkListed(subject string, seq uint64) {
	l := &o.list
	// A creation that is repeated after a failover can find its consumer, and then counts the updates since the first attempt too.
	mayBeUpdate := seq > l.acked && seq == o.last+1
	if slices.Contains(l.subjects, subject) && !mayBeUpdate {
		o.Fail("list-cut", "%v delivers %s twice among its %d initial values", o, subject, l.length)
	}
	l.subjects = append(l.subjects, subject)
	if o.inList() {
		return
	}

	// The stream's last message is the last one of its subject.
	if seq < l.acked {
		o.Fail("list-cut", "%v ends its initial values at sequence %d, although %d was acknowledged before", o, seq, l.acked)
	}
	o.end = seq + listedUpdates
}
