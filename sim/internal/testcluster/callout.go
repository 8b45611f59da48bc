package testcluster

import (
	"encoding/binary"
	"errors"

	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/node/auth/keypair"
	"weir/node/config"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/wire"
)

// For machines.Settings.Callout, weirtest plays the part of node/host and of the connection to the service. The answer comes at once and
// has no signature, and the servers judge its claims as they do in production.

// calloutIssuer stands for the key that signs the answers.
const calloutIssuer = "weirtest"

// calloutBeside returns an auth_callout block that lets the listed users bypass the service.
func calloutBeside(users []auth.User) *config.Callout {
	block := &config.Callout{Account: config.GlobalAccount, Issuer: calloutIssuer}
	for _, u := range users {
		block.Users = append(block.Users, u.Name)
	}
	return block
}

// judgeLogin decides the login of a link if ops begin with its CONNECT and the server has a callout. Otherwise it returns nil.
func (s *server) judgeLogin(l *conn, ops []wire.Op) *auth.AuthResult {
	if s.rules.settings.Callout == nil || len(ops) == 0 || ops[0].Kind != wire.KindConnect {
		return nil
	}
	result := s.node.Engine().Broker().Consider(l.id, ops[0].Args)
	if result != nil {
		s.decide(l.id, result)
	}
	return result
}

// judgeAgain decides the logins of the open connections for a reload, if the server has a callout. Otherwise it returns nil.
func (s *server) judgeAgain(users *auth.Authenticator) map[ident.Conn]*auth.AuthResult {
	if s.rules.settings.Callout == nil {
		return nil
	}
	results := map[ident.Conn]*auth.AuthResult{}
	for _, id := range s.node.Engine().Broker().Reconsider(users, results) {
		s.decide(id, results[id])
	}
	return results
}

// decide completes a login, and asks the service if the configuration leaves the login to it.
func (s *server) decide(id ident.Conn, result *auth.AuthResult) {
	result.Decide()
	q := result.CalloutRequest()
	if q == nil {
		return
	}
	user := s.rules.settings.Callout(q.Connect.User, q.Connect.Password)
	if user == nil {
		result.Respond(nil, errors.New("authorization callout: the service refuses the client"))
		return
	}

	// A server makes a new key for each request, and that key is the user unless the service gives a name.
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], s.c.key.Draw("callout", uint64(id), uint64(s.c.now)))
	pair, err := keypair.FromRawSeed(nkeys.PrefixByteUser, seed[:])
	assert.True(err == nil, "32 bytes are a seed")
	user.Subject, err = pair.PublicKey()
	assert.True(err == nil, "a pair has a public key")
	user.Issuer = calloutIssuer
	result.Respond(user, nil)
}
