package multiraft

import (
	"fmt"
	"slices"
	"testing"

	"weir/node/broker/bridge"
	"weir/node/internal/step"
	"weir/spec/ident"
)

// named is an account without clients.
type named struct {
	bridge.Account
	name string
}

func (n named) Name() string                        { return n.name }
func (named) Capture(ident.Group, string, []string) {}
func (named) FinishCapture(ident.Group)             {}
func (named) AdvertiseReplies(ident.Group, string)  {}
func (named) Lead(ident.Group, string)              {}

func startAccounts() (table *Accounts, reports *[]string) {
	reports = new([]string)
	table = NewAccounts(&step.Context{Mono: 1}, func(account string, admitted bool) { *reports = append(*reports, fmt.Sprint(account, ":", admitted)) })
	table.Add(&Account{Account: named{name: "A"}})
	table.Add(&Account{Account: named{name: "B"}})
	return table, reports
}

func TestChangesOfAccountAreReportedOnceShared(t *testing.T) {
	table, reports := startAccounts()
	table.Admit("B")
	table.Share()
	table.WorkFor(table.Account("A"))
	table.WorkFor(table.Account("A"))
	table.Admit("A")
	table.Admit("unknown")
	if want := []string{"A:false", "A:true", ":false"}; !slices.Equal(*reports, want) {
		t.Errorf("got %v, want %v", *reports, want)
	}
}

func TestDeferredWorkRunsOnItsOwnTimerAndAccount(t *testing.T) {
	table, reports := startAccounts()
	table.Share()
	runs := 0
	table.Defer("B", 0, func() { runs++ })
	at := table.step.Timers.Next()
	table.step.Mono = at
	if table.RunSlice(at - 1); runs != 0 {
		t.Error("a superseded timer ran the work")
	}
	if table.RunSlice(at); runs != 1 || !slices.Equal(*reports, []string{"B:true"}) {
		t.Errorf("%d runs, charged to %v", runs, *reports)
	}
}

func TestSlicesPauseUnlessARealServerIsQuiet(t *testing.T) {
	for _, c := range []struct {
		realClock   bool
		quiet, want int64
	}{
		{true, 0, slicePeriodNanos},
		{true, sliceQuietNanos - 1, slicePeriodNanos},
		{true, sliceQuietNanos, 1},
		{false, sliceQuietNanos, slicePeriodNanos},
	} {
		context := &step.Context{Mono: 5e9}
		accounts := NewAccounts(context, nil)
		if c.realClock {
			accounts.Turns.Measured = func(string) int64 { return 0 }
		}
		accounts.NoteInput()
		context.Mono += c.quiet
		accounts.Defer("A", 0, func() {})
		if got := context.Timers.Next() - context.Mono; got != c.want {
			t.Errorf("%+v: the work runs after %d ns", c, got)
		}
	}
}
