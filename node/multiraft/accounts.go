package multiraft

import (
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/node/broker/bridge"
	"weir/node/internal/fairshare"
	"weir/node/internal/step"
)

// Accounts holds the accounts of a server as JetStream sees them, and shares the engine's time among them: it attributes work to
// accounts, and spreads long requests over several steps. Package fairshare decides whose turn it is.
//
// It is not safe for concurrent use.
type Accounts struct {
	// Turns holds the time budgets and the deferred requests.
	Turns fairshare.Queue
	// Detached makes an account in which messages reach nobody. An owner that removes accounts must set it.
	Detached func(name string) bridge.Account

	step    *step.Context
	report  func(account string, admitted bool)
	wrap    func(bridge.Account) bridge.Account // see Wrap; may be nil
	all     []*Account
	named   map[string]*Account
	vacant  *Account // stands at the numbers of removed accounts
	storing *Account // the account that serverLimits has found, or nil
	shared  bool
	current *Account // being served; nil for none
	sliceAt int64    // monotonic time of the next slice; 0 if there is none
	inputAt int64    // monotonic time of the last NoteInput
}

// NewAccounts returns an empty table. report, if not nil, is called when work starts for another account ("" for none); admitted says that
// the work has waited for the account's turn.
func NewAccounts(context *step.Context, report func(account string, admitted bool)) *Accounts {
	return &Accounts{step: context, report: report, named: map[string]*Account{}}
}

// Add adds an account. Its number is the count of those added before.
func (t *Accounts) Add(a *Account) {
	if t.wrap != nil {
		a.Account = t.wrap(a.Account)
	}
	t.all = append(t.all, a)
	t.named[a.Name()] = a
}

// Wrap puts the result of wrap between JetStream and the clients of each account, including those that are added later.
func (t *Accounts) Wrap(wrap func(clients bridge.Account) bridge.Account) {
	t.wrap = wrap
	for _, a := range t.all {
		a.Account = wrap(a.Account)
	}
}

// Remove removes the account with a number, which has no streams.
func (t *Accounts) Remove(number uint64) {
	if t.vacant == nil {
		t.vacant = &Account{Account: t.Detached("")}
	}
	delete(t.named, t.all[number].Name())
	t.all[number], t.storing = t.vacant, nil
}

// OrDetached is like Account for work that may outlast its account. A removed one has no JetStream and no subscribers.
func (t *Accounts) OrDetached(name string) *Account {
	if a := t.named[name]; a != nil {
		return a
	}
	return &Account{Account: t.Detached(name)}
}

// All returns the accounts, indexed by their numbers. Removed ones have neither a name nor limits. The caller must not modify the slice.
func (t *Accounts) All() []*Account { return t.all }

// Account returns the named account, or nil.
func (t *Accounts) Account(name string) *Account { return t.named[name] }

// Share starts attributing work to accounts. A server with one account saves that cost.
func (t *Accounts) Share() { t.shared = true }

// Shared reports whether Share has been called.
func (t *Accounts) Shared() bool { return t.shared }

// WorkFor charges the following work to an account; nil for none.
func (t *Accounts) WorkFor(a *Account) {
	if a != t.current && t.shared {
		t.begin(a, false)
	}
}

// Admit is WorkFor for work that has waited for the turn of the named account.
func (t *Accounts) Admit(account string) {
	if !t.shared {
		return
	}
	if a := t.named[account]; a != nil {
		t.begin(a, true)
	} else {
		t.WorkFor(nil) // a client that has not authenticated
	}
}

// ChargeGenerated charges for a message that a stream produces by itself, and holds the stream back while its account has to rest. Schedules, or
// streams that feed each other in a ring, have no client connection that could be slowed down.
func (t *Accounts) ChargeGenerated(by *Group) {
	if !t.Shared() || by == nil || by.Replica == nil {
		return
	}
	t.Turns.Charge(by.Account.Name(), t.step.Mono, cost.Send)
	if rest := t.Turns.Rest(by.Account.Name(), t.step.Mono); rest > 0 {
		by.Replica.Proposals.Pause(t.step.Mono + rest)
	}
}

func (t *Accounts) begin(a *Account, admitted bool) {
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
func (t *Accounts) PublishEvent(a *Account, subject string, build func(advisory.Event) any) {
	to := []byte(subject)
	if !a.HasInterest(to) {
		return
	}
	event := advisory.Event{ID: jsapi.EventID(t.step.Random.Uint64(), t.step.Random.Uint64()), Time: jsapi.Time(t.step.Wall)}
	a.Send(to, nil, jsapi.AppendJSON(nil, build(event)))
}

// serverLimits returns the limits of any account with JetStream, or nil. Those of the server are the same in all.
func (t *Accounts) serverLimits() *jsapi.Limits {
	if t.storing != nil && t.storing.limits != nil {
		return t.storing.limits
	}
	for _, a := range t.all {
		if a.limits != nil {
			t.storing = a
			return a.limits
		}
	}
	return nil
}
