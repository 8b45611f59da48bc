package batch

import "weir/spec/ident"

// Owner identifies the stream and account of a batch.
type Owner struct {
	Stream ident.Group
	// Account is the account that the batch counts for; empty when the server has only one, which may use everything.
	Account string
}

// share is the usage of one account's open batches.
type share struct{ batches, bytes int }

// Fits reports whether an account may add more to a shared resource of capacity most, of which used is taken. An account may hold no more
// than it leaves free, so others can always start. own is the account's usage, or 0 if it is the only account.
func Fits(own, used, more, most int) bool {
	free := most - used
	return more <= free && (own == 0 || own+more <= free)
}

func (s *Stage) shareOf(account string) share {
	if of := s.shares[account]; of != nil {
		return *of
	}
	return share{}
}

// use adjusts the usage counters by the given deltas.
func (s *Stage) use(b *open, batches, bytes int) {
	s.bytes += bytes
	if b.account == "" {
		return
	}
	of := s.shares[b.account]
	if of == nil {
		of = &share{}
		s.shares[b.account] = of
	}
	of.batches, of.bytes = of.batches+batches, of.bytes+bytes
	if of.batches == 0 {
		delete(s.shares, b.account)
	}
}
