package mqtt

import "slices"

// importMessage applies an Import. full is as in Batch.
func (t *Table) importMessage(op *Op, full bool) Outcome {
	m := &op.Message
	matches := t.routes.match(m.Subject)
	if op.Unshared {
		matches = slices.DeleteFunc(matches, func(r *route) bool { return r.filter.Group != "" })
	}

	if !t.takes(m, matches, full) {
		if m.Retain { // nobody repeats the message, so the older one would stay for ever
			t.clearRetained(m.Subject)
		}
		return Refused
	}
	t.publish(nil, m, matches)
	return Done
}
