//go:build unix

package drill

import (
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/cmd/internal/servertest/testbed"
)

// operator is a new operator with a system account, and an account with JetStream.
type operator struct {
	jwt         string
	system, app account
}

// account is the key and the JWT of an account, and the login of a user of it.
type account struct {
	key, jwt string
	login    nats.Option
}

func newOperator() (*operator, error) {
	pair, key, err := newKey(nkeys.CreateOperator)
	if err != nil {
		return nil, err
	}
	o := &operator{}
	if o.system, err = newAccount(pair, jwt.JetStreamLimits{}); err != nil {
		return nil, err
	}
	if o.app, err = newAccount(pair, jwt.JetStreamLimits{DiskStorage: jwt.NoLimit, Streams: jwt.NoLimit, Consumer: jwt.NoLimit}); err != nil {
		return nil, err
	}
	claims := jwt.NewOperatorClaims(key)
	claims.SystemAccount = o.system.key
	o.jwt, err = claims.Encode(pair)
	return o, err
}

func newKey(create func(nkeys.Alg) (nkeys.KeyPair, error)) (pair nkeys.KeyPair, public string, err error) {
	if pair, err = create(nkeys.AlgEd25519); err != nil {
		return nil, "", err
	}
	public, err = pair.PublicKey()
	return pair, public, err
}

func newAccount(signer nkeys.KeyPair, limits jwt.JetStreamLimits) (account, error) {
	pair, key, err := newKey(nkeys.CreateAccount)
	user, userKey, userErr := newKey(nkeys.CreateUser)
	if err := errors.Join(err, userErr); err != nil {
		return account{}, err
	}
	claims := jwt.NewAccountClaims(key)
	claims.Limits.JetStreamLimits = limits
	text, err := claims.Encode(signer)
	userText, userErr := jwt.NewUserClaims(userKey).Encode(pair)
	login := nats.UserJWT(func() (string, error) { return userText, nil }, user.Sign)
	return account{key: key, jwt: text, login: login}, errors.Join(err, userErr)
}

// settings configures a server that has only the system account until it learns of others, and keeps those in dir.
func (o *operator) settings(dir string) string {
	return fmt.Sprintf("operator: %q\nsystem_account: %s\nresolver { type: full, dir: %q }\nresolver_preload { %[2]s: %[4]q }",
		o.jwt, o.system.key, dir, o.system.jwt)
}

// push sends the account with JetStream to the servers, as "nsc push" does.
func (o *operator) push(cluster *testbed.Cluster) error {
	for _, s := range cluster.Servers {
		nc, err := nats.Connect(s.URL(), o.system.login)
		if err != nil {
			return err
		}
		answer, err := nc.Request("$SYS.REQ.CLAIMS.UPDATE", []byte(o.app.jwt), requestMax)
		nc.Close()
		if err != nil {
			return fmt.Errorf("push the account to %s: %w", s.Name, err)
		}
		if strings.Contains(string(answer.Data), `"error"`) {
			return fmt.Errorf("push the account to %s: %s", s.Name, answer.Data)
		}
	}
	return nil
}
