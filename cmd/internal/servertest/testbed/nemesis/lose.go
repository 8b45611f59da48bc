//go:build unix

package nemesis

import (
	"context"
	"math/rand/v2"

	"weir/cmd/internal/servertest/testbed"
)

// LoseMessage breaks a client's connection at a PubAck or an ack, which is lost. It needs Options.Proxies.
//
// It is not one of Kinds, and happens beside them on schedules of its own, so it does not change which of those faults a seed draws.
const LoseMessage = "lose-message"

// skipChoices is the number of messages among which the lost one is drawn. If it were always the next one, a client whose timeout is longer
// than the pause between faults would lose the answer to every retry, and never get past its first message.
const skipChoices = 4

// loseMessages loses messages of one kind until ctx ends. Each kind has its own schedule, because a program may never send the other.
func (n *Nemesis) loseMessages(ctx context.Context, message testbed.Message, rng *rand.Rand) {
	for testbed.Sleep(ctx, spread(rng, n.breaks.quiet)) {
		what, ok := n.proxies.Lose(ctx, message, rng.IntN(skipChoices))
		if !ok {
			return
		}
		n.observer.Logf("%s %s", LoseMessage, what)
		now := n.observer.Now()
		n.record(Event{Kind: LoseMessage, What: what, From: now, To: now})
	}
}
