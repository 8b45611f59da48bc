package broker

import (
	"weir/node/broker/subs"
	"weir/spec/ident"
)

// Servers learn of a new account one at a time, as each reloads. Interest is announced only once, so a server keeps it until it has the
// account too.

// early is the interest of other servers in accounts that this one does not have.
type early map[ident.Server]map[string]*waiting

// waiting is one server's interest in one unknown account, in announcement order. Invariant: at[k] is the index of k in list, which is not
// empty.
type waiting struct {
	list []subs.Interest
	at   map[interestKey]int
}

type interestKey struct{ pattern, queue, origin string }

func keyOf(i *subs.Interest) interestKey { return interestKey{i.Pattern, i.Queue, i.Origin} }

// set is subs.Table.SetInterest for an account that this server does not have.
func (e early) set(peer ident.Server, account string, i *subs.Interest) int {
	w := e[peer][account]
	if w == nil {
		w = &waiting{at: map[interestKey]int{}}
	}
	at, known := w.at[keyOf(i)]
	switch {
	case known && i.Count > 0:
		w.list[at] = *i
		return 0
	case known:
		w.remove(at)
		if len(w.list) == 0 {
			delete(e[peer], account)
		}
		return -1
	case i.Count == 0:
		return 0
	}
	if e[peer] == nil {
		e[peer] = map[string]*waiting{}
	}
	e[peer][account] = w
	w.at[keyOf(i)] = len(w.list)
	w.list = append(w.list, *i)
	return 1
}

// remove forgets one interest; the last one takes its place.
func (w *waiting) remove(at int) {
	last := len(w.list) - 1
	delete(w.at, keyOf(&w.list[at]))
	if at < last {
		w.list[at] = w.list[last]
		w.at[keyOf(&w.list[at])] = at
	}
	w.list[last] = subs.Interest{}
	w.list = w.list[:last]
}

// forget forgets what a server has announced, and returns how many interests that was.
func (e early) forget(peer ident.Server) (count int) {
	for _, w := range e[peer] { // order-free: a sum
		count += len(w.list)
	}
	delete(e, peer)
	return count
}

// adopt gives an account that is new here the interest that others have announced.
func (x *exchange) adopt(a *meshAccount) {
	for _, p := range x.peers.All() {
		if w := x.early[p.ID][string(a.name)]; w != nil {
			delete(x.early[p.ID], string(a.name))
			for i := range w.list {
				a.routes.SetInterest(p.ID, &w.list[i])
			}
		}
	}
}

// remove undoes join. The other servers may still have the account and it may return, so their interest waits as for an unknown one. An
// empty table takes its place, because announceAll may be half-way through the list.
func (x *exchange) remove(a *Account, empty *subs.Table) {
	mesh := x.named[a.name]
	if mesh == nil {
		return // not clustered
	}

	a.routes.Leave(func(peer ident.Server, i *subs.Interest) { x.early.set(peer, a.name, i) })
	*mesh = meshAccount{exchange: x, routes: empty}
	delete(x.named, a.name)
}
