// Package tenants holds the accounts of a server as JetStream sees them, and shares the engine's time among them: it attributes work
// to accounts, and spreads long requests over several steps. Package turns decides whose turn it is.
package tenants

import (
	"weir/model/jsapi"
	"weir/model/jsapi/jsevent"
	"weir/node/groups"
	"weir/node/step"
	"weir/node/turns"
)

// Table holds the accounts of one server. Accounts are never removed. It is not safe for concurrent use.
type Table struct {
	// Turns holds the time budgets and the deferred requests.
	Turns turns.Turns

	step    *step.Context
	report  func(account string, admitted bool)
	all     []*groups.Account
	named   map[string]*groups.Account
	shared  bool
	current *groups.Account // being served; nil for none
	sliceAt int64           // monotonic time of the next slice; 0 if there is none
}

// New returns an empty table. report, if not nil, is called when work starts for another account ("" for none); admitted says that
// the work has waited for the account's turn.
func New(context *step.Context, report func(account string, admitted bool)) *Table {
	return &Table{step: context, report: report, named: map[string]*groups.Account{}}
}

// Add adds an account. Its number is the count of those added before.
func (t *Table) Add(a *groups.Account) {
	t.all = append(t.all, a)
	t.named[a.Name()] = a
}

// All returns the accounts, indexed by their numbers. The caller must not modify the slice.
func (t *Table) All() []*groups.Account { return t.all }

// Account returns the named account, or nil.
func (t *Table) Account(name string) *groups.Account { return t.named[name] }

// Share starts attributing work to accounts. A server with one account saves that cost.
func (t *Table) Share() { t.shared = true }

// Shared reports whether Share has been called.
func (t *Table) Shared() bool { return t.shared }

// WorkFor charges the following work to an account; nil for none.
func (t *Table) WorkFor(a *groups.Account) {
	if a != t.current && t.shared {
		t.begin(a, false)
	}
}

// Admit is WorkFor for work that has waited for the turn of the named account.
func (t *Table) Admit(account string) {
	if !t.shared {
		return
	}
	if a := t.named[account]; a != nil {
		t.begin(a, true)
	} else {
		t.WorkFor(nil) // a client that has not authenticated
	}
}

// Generated charges for a message that a stream produces by itself, and holds the stream back while its account has to rest. Schedules, or
// streams that feed each other in a ring, have no client connection that could be slowed down.
func (t *Table) Generated(by *groups.Group) {
	if !t.Shared() || by == nil || by.Replica == nil {
		return
	}
	t.Turns.Charge(by.Account.Name(), t.step.Mono, turns.DeliveryNanos)
	if rest := t.Turns.Rest(by.Account.Name(), t.step.Mono); rest > 0 {
		by.Replica.Proposals.Pause(t.step.Mono + rest)
	}
}

func (t *Table) begin(a *groups.Account, admitted bool) {
	t.current = a
	name := ""
	if a != nil {
		name = a.Name()
		t.Turns.Serve(name, t.step.Mono)
	}
	if report := t.report; report != nil {
		report(name, admitted)
	}
}

// PublishEvent builds and publishes an event if the subject has subscribers.
func (t *Table) PublishEvent(a *groups.Account, subject string, build func(jsevent.Event) any) {
	to := []byte(subject)
	if !a.HasInterest(to) {
		return
	}
	event := jsevent.Event{ID: jsapi.EventID(t.step.Random.Uint64(), t.step.Random.Uint64()), Time: jsapi.Time(t.step.Wall)}
	a.Send(to, nil, jsapi.AppendJSON(nil, build(event)))
}
