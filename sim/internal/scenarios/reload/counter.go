package reload

import (
	"fmt"
	"strings"

	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
)

// The counter is a service of the shop. The cashier and the teller both listen to it, and both have allow_responses. The teller also asks
// it, with reply subjects to which neither may publish. Only the cashier's answers may arrive there.

const (
	cashier = "cashier"
	counter = "counter.ask"
	// receipts begins the teller's reply subjects.
	receipts = "counter.receipt."
	// enquiry is a service that the partner imports whatever its powers are.
	enquiry = "counter.enquiry"
)

func (l *ledger) useCounter(r *keyed.Rand) {
	serve := func(c scenario.Client, name string) {
		if c.Connection() == 0 {
			return
		}
		c.Subscribe(counter, counter, func(m *scenario.Answer) {
			if strings.HasPrefix(string(m.Reply), receipts) {
				c.Respond(m, name)
			}
		})
	}
	serve(l.cashier, cashier)
	serve(l.teller, teller)
	serve(l.twin, teller)

	switch n := r.Below(100); {
	case n < 15:
		l.Go(l.askForReceipt)
	case n < 25:
		l.Go(l.answerAcrossReload)
	}
}

func (l *ledger) noteTellerError(text string) {
	if strings.Contains(text, `with Reply of "`) {
		l.Wrong("reload-denies", "a request of a user with allow_responses was refused: %s", text)
	}
}

// flusher returns a function that flushes some of the clients in turn, and reports whether all have kept their present connections.
func (l *ledger) flusher(clients ...scenario.Client) func(...scenario.Client) bool {
	connections := func() (sum uint64) {
		for _, c := range clients {
			if c.Connection() == 0 {
				return 0
			}
			sum += c.Connection() // the numbers only rise
		}
		return sum
	}
	before := connections()
	return func(inTurn ...scenario.Client) bool {
		for _, c := range inTurn {
			if connections() == before {
				l.Await(c.Flush)
			}
		}
		return connections() == before
	}
}

// askForReceipt lets the teller name a reply subject on which another user listens.
func (l *ledger) askForReceipt() {
	l.inboxes++
	reply, answered := fmt.Sprint(receipts, l.inboxes), false
	flush := l.flusher(l.keeper, l.cashier, l.teller)
	l.keeper.Subscribe(reply, reply, func(a *scenario.Answer) {
		answered = true
		if string(a.Payload) != cashier {
			l.Wrong("rights-borrowed", "the teller has published to %s by answering its own request", reply)
		}
	})
	if !flush(l.keeper, l.cashier) {
		return
	}

	l.teller.Publish(scenario.Request{Subject: counter, Reply: reply})
	// The cashier has the request after its first flush, and the server has the answer after the second.
	if flush(l.teller, l.cashier, l.cashier, l.keeper) && !answered {
		l.Wrong("reload-denies", "the cashier could not answer the teller on %s", reply)
	}
}

// answerAcrossReload changes the partner's other imports between a request of the courier and its response.
func (l *ledger) answerAcrossReload() {
	reply, answered := "", false
	flush := l.flusher(l.keeper, l.courier)
	inbox := l.newInbox(l.courier, func(a *scenario.Answer) { answered = a.Status == 0 })
	l.keeper.Subscribe(inbox, enquiry, func(m *scenario.Answer) {
		if string(m.Payload) == inbox {
			reply = string(m.Reply)
		}
	})
	if !flush(l.keeper) {
		return
	}
	l.courier.Publish(scenario.Request{Subject: enquiry, Reply: inbox, Body: []byte(inbox)})
	if !flush(l.courier, l.keeper) {
		return
	}

	l.powers.purge = !l.powers.purge
	l.World.Reload(l.courier.Server())
	if reply != "" {
		l.keeper.Publish(scenario.Request{Subject: reply})
	}
	if flush(l.keeper, l.courier) && !answered {
		l.Wrong("reload-denies", "a request through an import that a reload has not changed got no response")
	}
}
