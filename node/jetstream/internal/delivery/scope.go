package delivery

// The consumer state checks max_bytes against reply subjects without a scope, which is a setting of each server. The leader therefore
// keeps back the bytes of one scope for each message that it asks for. If fewer messages fit, it has kept back too much and asks again.

// proposeScoped proposes a Deliver of up to count messages for a request with max_bytes.
func (p *puller) proposeScoped(r *request, count int) bool {
	scope := p.consumer.scopeBytes
	count = min(count, DeliverBatchMax, max(r.bytesLeft/(2*scope), 1))
	if r.atOnce > 0 {
		count = min(count, r.atOnce)
	}
	return p.consumer.propose(r, count, max(r.bytesLeft-count*scope, 1))
}

// askAgain reports whether the next message may fit after all, when a Deliver has reached its limit of bytes with missing messages to go.
// It halves the next Deliver, so that the request ends after a few of them.
func (p *puller) askAgain(r *request, missing int) bool {
	if p.consumer.scopeBytes == 0 || missing <= 1 {
		return false
	}
	r.atOnce = missing / 2
	return true
}
