package mqtt

import (
	"errors"
	"fmt"

	"weir/model/mqtt"
	"weir/node/event"
	"weir/node/internal/mapping"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// A user gets a session with the subscriptions of another user only if it may subscribe to them all; see mqtt.Claim. Otherwise it gets a
// session of its own, unless the other user is connected, or it wants to resume subscriptions that it has made in that session.

// contestRounds is how often a Connect is repeated while the subscriptions of its session keep changing.
const contestRounds = 4

var errContested = errors.New("another user keeps changing the subscriptions of the session with this client id")

// contest is the progress of a Connect that has met the subscriptions of another user.
type contest struct {
	rounds uint8
	// approved is the Claim.Approved for the next attempt.
	approved uint64
}

// claim returns what the Connect says about its user, or nil if that user may have any session and can have none of its own.
func (c *client) claim() *mqtt.Claim {
	reader := c.reader()
	if reader.Digests.Permissions == 0 && !c.mayHaveOwnSession() {
		return nil
	}
	return &mqtt.Claim{Reader: reader, Approved: c.contest.approved}
}

// mayHaveOwnSession reports whether a session can be derived for the client's user. Without a name, each login would leave another behind.
func (c *client) mayHaveOwnSession() bool {
	user, lasting := c.session.Session().Identity().SessionUser()
	fits := len(c.session.ClientID()) <= mqtt.OwnerClientIDBytesMax
	return user != "" && lasting && fits
}

// contested refuses the client, or has its Connect submitted again, which then approves the session's subscriptions or asks for another
// session.
func (c *client) contested(subscriptions []*mqtt.Subscription) {
	c.owner = false
	foreign := c.reader().Foreign(subscriptions)

	// A deny rule within a filter leaves its messages in the session, unless the connection is going to discard the whole session.
	discards := c.login.Clean || c.login.SessionExpiry == 0
	approved := mqtt.Checksum(foreign)
	for f := range foreign {
		if c.permitted(f) && !(discards && c.session.DeniesPartOf(f.Pattern)) {
			continue
		}
		if c.contest.approved == mqtt.Unapproved || !c.mayHaveOwnSession() {
			c.close(mqttwire.NotAuthorized, wire.ForeignSession, c.errForeignSession(f, subscriptions))
			return
		}
		approved = mqtt.Unapproved
		break
	}

	if c.contest.rounds == contestRounds {
		c.unavailable(errContested)
		return
	}
	c.contest = contest{rounds: c.contest.rounds + 1, approved: approved}
	c.phase = waiting
}

// logOwnSession says why the client has got a new session, if it has asked for one of its own.
func (c *client) logOwnSession(outcome mqtt.Outcome) {
	if c.contest.approved != mqtt.Unapproved || outcome != mqtt.Done {
		return
	}
	clientID := c.session.ClientID()
	c.service.Step.Log(event.Info, fmt.Sprintf("MQTT client %.256q of user %q may not have the session of another user, and gets the session %.256q",
		clientID, c.session.Session().Identity().User, mqtt.DeriveID(clientID, c.reader())))
}

func (c *client) errForeignSession(f mqtt.Filter, subscriptions []*mqtt.Subscription) error {
	clientID, filter := c.session.ClientID(), mapping.FilterText(f)
	if _, lasting := c.session.Session().Identity().SessionUser(); !lasting {
		return fmt.Errorf("the session %.256q is subscribed to %.256q, which this user may not read in full, and the authorization callout "+
			"has not named the user, so the session may be another's; let the service name its users, and restore the earlier permissions "+
			"until the device has subscribed again, or drop the session with `weir mqtt end`", clientID, filter)
	}
	if !c.login.Clean && c.reader().MadeAny(subscriptions) {
		return fmt.Errorf("another user has added a subscription to %.256q, which this user may not read in full, to this user's session "+
			"%.256q; let the other user unsubscribe, or drop the session and its messages with `weir mqtt end`", filter, clientID)
	}
	if c.contest.approved == mqtt.Unapproved {
		return fmt.Errorf("another user is connected with the client id %.256q, and has subscribed to %.256q, which this user may not read in "+
			"full; give the client an id of its own, or connect when the other user has left", clientID, filter)
	}
	return fmt.Errorf("another user has subscribed the session %.256q to %.256q, which this user may not read in full; give the client "+
		"an id of its own, or if the device has moved to this user, drop its old session with `weir mqtt end`", clientID, filter)
}
