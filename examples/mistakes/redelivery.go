package mistakes

import (
	"sync"

	"github.com/nats-io/nats.go/jetstream"
)

// Ledger stands for a worker's own database, and its lock for a transaction. Each deposit is worth one unit.
type Ledger struct {
	mu       sync.Mutex
	balance  int
	credited map[string]bool
}

// CreditEachDelivery is wrong. If the ack is lost, the deposit is delivered and credited again.
func (l *Ledger) CreditEachDelivery(deposit jetstream.Msg) error {
	l.mu.Lock()
	l.balance++
	l.mu.Unlock()
	return deposit.Ack()
}

// Credit records the deposit's ID in the same transaction as the balance, and so recognizes a redelivery.
func (l *Ledger) Credit(deposit jetstream.Msg) error {
	l.mu.Lock()
	if id := string(deposit.Data()); !l.credited[id] {
		l.credited[id] = true
		l.balance++
	}
	l.mu.Unlock()
	return deposit.Ack()
}

// NewLedger returns an empty ledger.
func NewLedger() *Ledger { return &Ledger{credited: map[string]bool{}} }

// Balance returns the sum of all credits.
func (l *Ledger) Balance() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.balance
}
