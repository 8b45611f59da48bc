package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/broker"
	"weir/node/broker/subs"
	"weir/node/multiraft"
)

// StreamName is the name of the stream that holds the sessions of an account. It differs from those of nats-server, which a leaf node or an
// imported data directory may bring into the same account.
const StreamName = broker.SessionStream

// ReservedPrefix begins the subjects that MQTT clients can neither publish nor subscribe to.
const ReservedPrefix = "$MQTT."

// IsReserved reports whether a subject begins with ReservedPrefix.
func IsReserved(to []byte) bool { return bytes.HasPrefix(to, []byte(ReservedPrefix)) }

const (
	// CreateInterval is the time between two requests to create a session stream.
	CreateInterval = 500 * time.Millisecond
	// CreateToken ends the reply subject of such a request.
	CreateToken = "create"
)

var (
	errNoLeader = errors.New("the stream " + StreamName + " has no leader that can write, or it cannot be reached; see /healthz")
	errStarting = errors.New("this server has not caught up with the catalog since its start; see /healthz")
	errBehind   = errors.New("this server has not caught up with the catalog; see /healthz")
)

// FindStream returns the account's session stream. If that is missing or lost, it returns nil, and asks for its creation.
func (g *Gateway) FindStream() *multiraft.Group {
	s := g.server
	// With an outdated catalog, a message would be acknowledged without the stream that captures it.
	if s.Groups.Recovering() > 0 {
		g.problem = errStarting
		return nil
	}
	group := s.Groups.Named(g.Account.Name(), StreamName)
	if group != nil && !s.Groups.Lost(group) {
		g.problem = errNoLeader
		return group
	}
	if s.Step.Mono < g.createAt {
		return nil
	}

	g.createAt = s.Step.Mono + int64(CreateInterval)
	config := fmt.Appendf(nil,
		`{"name":%q,"description":"Sessions and retained messages of MQTT clients","subjects":[%q],"storage":"file","num_replicas":%d}`,
		StreamName, stream.MQTTPrefix+">", s.Replicas())
	if group != nil {
		config = group.Entry.JSON // an operator may have set its limits
	}
	to := []byte("$JS.API.STREAM.CREATE." + StreamName)
	g.BrokerAccount.Publish(to, subs.Message{Subject: to, Reply: []byte(g.Inbox + CreateToken), Own: true, Payload: config})
	return nil
}

// awaitCatalog reports whether this server's catalog is behind the index that came with the leader's first events. A server that was cut
// off would otherwise acknowledge messages without the streams that were created meanwhile.
func (g *Gateway) awaitCatalog() bool {
	// The aim does not rise with later attempts, or a catalog that keeps changing would never be reached.
	if g.awaitedCatalog == 0 || g.leaderCatalog < g.awaitedCatalog {
		g.awaitedCatalog = g.leaderCatalog
	}

	if g.server.Groups.Catalog().Applied() < g.awaitedCatalog {
		g.problem = errBehind
		return true
	}
	g.awaitedCatalog = 0
	return false
}

// Created handles the response to a request of FindStream.
func (g *Gateway) Created(m *subs.Message) {
	var response jsapi.Response
	if json.Unmarshal(m.Payload, &response) == nil && response.Error != nil {
		g.problem = fmt.Errorf("the stream %s cannot be created: %s", StreamName, response.Error.Description)
		return
	}
	g.FollowLeader()
}
