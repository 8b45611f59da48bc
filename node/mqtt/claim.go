package mqtt

import (
	"errors"
	"fmt"

	"weir/model/mqtt"
	"weir/node/internal/mapping"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// A user gets a session with the subscriptions of another user only if it may subscribe to them all; see mqtt.Claim.

// contestRounds is how often a Connect is repeated while the subscriptions of its session keep changing.
const contestRounds = 4

var errContested = errors.New("another user keeps changing the subscriptions of the session with this client id")

// contest is the progress of a Connect that has met the subscriptions of another user.
type contest struct {
	rounds uint8
	// approved is the Claim.Approved for the next attempt.
	approved uint64
}

// claim returns what the Connect says about its user, or nil if that user may have any session.
func (c *client) claim() *mqtt.Claim {
	reader := c.reader()
	if reader.Digests.Permissions == 0 {
		return nil
	}
	return &mqtt.Claim{Reader: reader, Approved: c.contest.approved}
}

// contested refuses the client, or has its Connect submitted again with an approval of the session's subscriptions.
func (c *client) contested(subscriptions []*mqtt.Subscription) {
	c.owner = false
	foreign := c.reader().Foreign(subscriptions)

	// A deny rule within a filter leaves its messages in the session, unless the connection is going to discard the whole session.
	discards := c.login.Clean || c.login.SessionExpiry == 0
	for f := range foreign {
		if !c.permitted(f) || discards && c.session.DeniesPartOf(f.Pattern) {
			c.close(mqttwire.NotAuthorized, wire.ForeignSession, c.errForeignSession(f))
			return
		}
	}

	if c.contest.rounds == contestRounds {
		c.unavailable(errContested)
		return
	}
	c.contest = contest{rounds: c.contest.rounds + 1, approved: mqtt.Checksum(foreign)}
	c.phase = waiting
}

func (c *client) errForeignSession(f mqtt.Filter) error {
	clientID, filter := c.session.ClientID(), mapping.FilterText(f)
	if _, lasting := c.session.Session().Identity().SessionUser(); !lasting {
		return fmt.Errorf("the session %.256q is subscribed to %.256q, which this user may not read in full, and the authorization callout "+
			"has not named the user, so the session may be another's; let the service name its users, and restore the earlier permissions "+
			"until the device has subscribed again, or drop the session with `weir mqtt end`", clientID, filter)
	}
	return fmt.Errorf("another user has subscribed the session %.256q to %.256q, which this user may not read in full; give the client "+
		"an id of its own, or if the device has moved to this user, drop its old session with `weir mqtt end`", clientID, filter)
}
