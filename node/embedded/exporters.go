package embedded

import (
	"fmt"
	"sync"

	"weir/node/auth"
	"weir/node/host"
)

// An import works only once its exporter is known, so the first logins of an account wait until its exporters have been looked up. The
// exporters are looked up together, because the resolver may need a second to say that one has been deleted. With six deleted exporters
// a login then waits for one second, and with an exporter that imports from a further account it waits for two lookups.

const (
	// exportersMax bounds the accounts that are looked up for one connection, including its own.
	exportersMax = 64
	// exporterLookupsMax bounds the lookups of exporters that run at a time. It leaves room for others beside the largest search.
	exporterLookupsMax = 4 * exportersMax
)

// findWithExporters looks up an account and, if it was fetched or is still loading, the accounts from which it imports, directly or in turn.
// Only the lookup of the account itself takes the caller's turn.
func (p *process) findWithExporters(account string, turn host.Turn, look lookFunc) {
	s := &exporterSearch{process: p, look: look, seen: map[string]bool{account: true}}
	defer s.endLoading()
	a := s.find(account, turn)
	if a == nil {
		return
	}

	// The key has the ID of the JWT, because the search for an older JWT may lack an exporter.
	_, _, _ = p.lookups.searches.Do(account+a.Claims.ID, func() (any, error) {
		s.follow(a)
		s.lookups.Wait()
		if s.cutShort {
			p.log.Warn(fmt.Sprintf("Resolver: account %s imports from more than %d accounts; the others are not fetched for it", account, exportersMax-1))
		}
		return nil, nil
	})
}

// exporterSearch walks along the imports of one account.
type exporterSearch struct {
	process *process
	look    lookFunc
	lookups sync.WaitGroup

	mu sync.Mutex
	// seen has the accounts that the search has reached, at most exportersMax. cutShort says that there were more.
	seen     map[string]bool
	cutShort bool
	// loading lists those of them that were unknown, and for which the search counts in lookups.loading.
	loading []string
}

// find looks an account up if that is due. It returns the account if its exporters have to be looked up too, and otherwise nil.
func (s *exporterSearch) find(account string, turn host.Turn) *auth.Account {
	p := s.process
	if p.current.Load().accounts.Get(account) == nil {
		p.lookups.addLoading(account, 1)
		s.mu.Lock()
		s.loading = append(s.loading, account)
		s.mu.Unlock()
	}

	// Another search may have fetched the account. Waiting for the end of that search would include exporters of other accounts.
	fetched := p.findAccount(account, turn, s.look)
	if !fetched && !p.lookups.isLoading(account) {
		return nil
	}
	return p.current.Load().accounts.Get(account)
}

// follow begins the lookups of those exporters of an account that the search has not reached yet.
func (s *exporterSearch) follow(a *auth.Account) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, imported := range a.Claims.Imports {
		exporter := imported.Account
		if !auth.IsAccountKey(exporter) || s.seen[exporter] {
			continue
		}
		if len(s.seen) == exportersMax {
			s.cutShort = true
			return
		}
		s.seen[exporter] = true
		s.lookups.Go(func() {
			if found := s.find(exporter, s.exporterTurn); found != nil {
				s.follow(found)
			}
		})
	}
}

func (s *exporterSearch) exporterTurn() (end func()) {
	slots := s.process.lookups.exporterSlots
	slots <- struct{}{}
	return func() { <-slots }
}

// endLoading lets the logins of the new accounts pass without a search. No lookup of the search may be running.
func (s *exporterSearch) endLoading() {
	for _, account := range s.loading {
		s.process.lookups.addLoading(account, -1)
	}
}
