package mqtt

import (
	"bytes"
	"slices"
	"time"

	"weir/model/mqtt"
	"weir/node/mqtt/internal/sparkplug"
	"weir/transport/mqttwire"
)

// A device may send CONNECT and PUBLISH and close its connection, without waiting for CONNACK. If the link is not attached at that moment,
// the Connect has to wait. By the time it reaches the log, the device may have connected again, and that connection must keep the session.
// So the messages are published from a temporary session with another client id, and the device's own session is left alone.

// staleRetained is how long a retained message of such a device may wait in a cluster. A server that needs longer to attach may have been
// cut off, and the message could replace a newer one that another server has acknowledged meanwhile.
const staleRetained = time.Second

// giveUpSession turns an abandoned client that waits for the link into one that only publishes, or closes it if it has nothing to publish.
// It may be called repeatedly.
func (c *client) giveUpSession() {
	s := c.service
	willIsDue := c.willSubject != nil
	if end := slices.IndexFunc(c.backlog, func(p mqttwire.Packet) bool { return p.Type == mqttwire.DISCONNECT }); end >= 0 {
		willIsDue = willIsDue && c.backlog[end].Reason != mqttwire.Success
		c.backlog = c.backlog[:end]
	}

	// The temporary session has no will, because that could declare a newer connection dead. So the messages that the will would have
	// revoked must not be published either, or a dead device would be shown as online for ever.
	if willIsDue {
		c.backlog = slices.DeleteFunc(c.backlog, func(p mqttwire.Packet) bool {
			return bytes.Equal(p.Topic, c.willTopic) || sparkplug.IsBirth(p.Topic)
		})
	}

	// A client with a persistent session sends its unacknowledged messages again, and only that session could detect the duplicates.
	repeats := !c.login.Clean || c.login.SessionExpiry > 0
	stale := s.config.Clustered && time.Duration(s.Step.Mono-c.since) > staleRetained
	c.backlog = slices.DeleteFunc(c.backlog, func(p mqttwire.Packet) bool {
		return p.Type != mqttwire.PUBLISH || p.QoS > 0 && repeats || p.Retain && stale
	})

	// The wait for a leader has a timeout, but the wait for room has none, so closed connections could use up max_connections.
	if len(c.backlog) == 0 || !c.link.hasRoom() || c.crowdsOthersOut() {
		c.session.Close(c.hangUp, nil)
		return
	}

	c.login = &mqtt.Login{ClientID: s.newClientID(), Clean: true, Window: 1, QueueMax: 1}
	c.sessionExpiry = 0
	c.willSubject = nil
}

// shedDeparted closes abandoned clients that wait for the link while connections are scarce. Each of them still counts towards
// max_connections, so during an outage they would lock out clients that need no leader.
func (l *link) shedDeparted() {
	for _, c := range l.blocked {
		if c.phase == waiting && c.abandoned() && c.crowdsOthersOut() {
			c.wake()
		}
	}
}

// crowdsOthersOut reports whether the client waits for a leader in a connection slot that others may soon need.
func (c *client) crowdsOthersOut() bool {
	return c.link.term == 0 && c.service.Broker.ShortOfConnections(c.session.Session())
}
