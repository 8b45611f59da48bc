package msgtrace

// Account is the tracing of one account. The zero value samples nothing and drops all reports.
type Account struct {
	Sampling
	// Random decides which messages are sampled. It is required if Dest is set.
	Random interface{ Uint64() uint64 }
	// Publish publishes the report of a finished trace in the account.
	Publish func(*Trace)
}

// Sample returns the request in the header of a client's message, after applying the sampling rate.
func (a *Account) Sample(hdr []byte) Request {
	r := Parse(hdr, a.Dest)
	if r.External && int(a.Random.Uint64()%100) >= a.Percent {
		return Request{Suppress: true}
	}
	return r
}

// Finish ends a trace.
func (a *Account) Finish(t *Trace) {
	if a.Publish != nil {
		a.Publish(t)
	}
}
