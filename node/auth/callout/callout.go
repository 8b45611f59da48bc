// Package callout talks to the services that authenticate clients in place of the server's configuration (ADR-26): it encodes the request
// about a client and verifies the response. Package auth decides what the response permits.
package callout

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/model/header"
	"weir/node/auth"
)

// audience is the JWT audience of authorization requests.
const audience = "nats-authorization-request"

// Server identifies the requesting server.
type Server struct {
	// ID is how the server describes itself.
	ID jwt.ServerID
	// Key is the pair whose public key is ID.ID; it signs requests. Curve encrypts them for services that have a key, too.
	Key, Curve nkeys.KeyPair
	// PostQuantumCurve replaces Curve for a service whose key is post-quantum. It may be nil.
	PostQuantumCurve nkeys.KeyPair
}

// Request is an encoded request that awaits its response.
type Request struct {
	server *Server
	login  *auth.CalloutRequest
	user   string // the key that the answer has to be about
	// curve is the server's key for encryption, or nil if the service has none.
	curve nkeys.KeyPair
	// Header is a header block or empty; Body is the payload for the service.
	Header, Body []byte
}

// Ask is AskWithTLS for a connection without TLS.
func (s *Server) Ask(q *auth.CalloutRequest, client *jwt.ClientInformation, user string, until int64) (*Request, error) {
	return s.AskWithTLS(q, client, nil, user, until)
}

// AskWithTLS writes the request. User is a new public key, so that an answer fits no other request; the client has the given time, in unix
// nanoseconds, to be let in.
func (s *Server) AskWithTLS(q *auth.CalloutRequest, client *jwt.ClientInformation, tls *jwt.ClientTLS, user string, until int64) (*Request, error) {
	if err := q.CheckSecrecy(); err != nil {
		return nil, err
	}

	claims := jwt.NewAuthorizationRequestClaims(auth.KeyID(q.Issuer))
	claims.Audience, claims.UserNkey, claims.Server, claims.Expires = audience, user, s.ID, until/int64(time.Second)
	claims.ClientInformation = *client
	claims.ClientInformation.User = userName(q)
	claims.ClientInformation.NameTag = q.Client.Name
	claims.ClientInformation.Tags = q.Client.Tags
	claims.TLS = tls
	c := &q.Connect
	claims.ConnectOptions = jwt.ConnectOptions{
		JWT: c.JWT, Nkey: c.Nkey, SignedNonce: c.Sig, Token: c.Token, Username: c.User, Password: c.Password,
		Name: c.Name, Lang: c.Lang, Version: c.Version, Protocol: c.Protocol,
	}
	if c.Sig != "" {
		claims.ClientInformation.Nonce = q.Proof.Nonce
	}
	r := &Request{server: s, login: q, user: user}
	if q.Key != "" {
		if r.curve = s.Curve; auth.IsPostQuantum(strings.TrimSpace(q.Key)) {
			r.curve = s.PostQuantumCurve
		}
		if r.curve == nil {
			return nil, errors.New("this program cannot encrypt for an X-Wing xkey; make one with `nsc generate nkey --curve --alg x25519`")
		}
		public, err := r.curve.PublicKey()
		if err != nil {
			return nil, err
		}
		claims.Server.XKey = public
		r.Header = fmt.Appendf(nil, "NATS/1.0\r\n%s: %s\r\n\r\n", header.ServerXKey, public)
	}
	text, err := claims.Encode(s.Key)
	if err != nil {
		return nil, err
	}
	r.Body = []byte(text)
	if q.Key != "" {
		r.Body, err = r.curve.Seal(r.Body, q.Key)
	}
	return r, err
}

// userName returns the name under which the client presents itself. A token is not repeated there.
func userName(q *auth.CalloutRequest) string {
	switch c := &q.Connect; {
	case c.Nkey != "":
		return auth.KeyID(c.Nkey)
	case c.User != "":
		return c.User
	case c.JWT != "" && q.Operators:
		return q.Client.User
	case c.JWT == "" && c.Token != "":
		return "[REDACTED]"
	}
	return ""
}

// jwtStart begins every JWT; encrypted answers begin otherwise.
const jwtStart = "eyJ"

// Read checks an answer and returns the user that the service has signed. The error is for the operator.
func (r *Request) Read(answer []byte) (*jwt.UserClaims, error) {
	if len(answer) == 0 {
		return nil, errNoReason
	}
	sealed := r.login.Key != "" && !bytes.HasPrefix(answer, []byte(jwtStart))
	if sealed {
		var err error
		if answer, err = r.curve.Open(answer, r.login.Key); err != nil {
			return nil, fmt.Errorf("the answer cannot be decrypted: %w", err)
		}
	}
	token, err := auth.ParseToken[*jwt.AuthorizationResponseClaims](string(answer))
	if err != nil {
		return nil, fmt.Errorf("the answer cannot be read: %w", err)
	}
	response, results := token.Claims, jwt.CreateValidationResults()
	response.Validate(results)
	wrongSigner := r.login.CheckSigner(response.Issuer)
	if wrongSigner == nil {
		wrongSigner = token.Verify(r.login.ResolveKey)
	}
	switch {
	case len(results.Issues) > 0:
		return nil, fmt.Errorf("the answer is not valid: %w", results.Issues[0])
	case response.IssuerAccount != "" && !auth.IsAccountKey(response.IssuerAccount):
		return nil, errors.New("the answer is not valid: issuer_account is not the key of an account")
	case response.Subject != r.user:
		return nil, errors.New("the answer is about another client")
	case response.Audience != r.server.ID.ID:
		return nil, errors.New("the answer is for another server")
	case !sealed && wrongSigner != nil: // only the service can have sealed an answer
		return nil, wrongSigner
	case !sealed && r.login.Operators && response.IssuerAccount != "" && response.IssuerAccount != r.login.Issuer:
		return nil, errors.New("the answer is issued for another account than that of the service")
	case response.Error != "":
		return nil, fmt.Errorf("%w: %s", errRefused, response.Error)
	}
	user, err := r.login.ReadUser(response.Jwt)
	if err != nil {
		return nil, fmt.Errorf("the user cannot be read: %w", err)
	}
	results = jwt.CreateValidationResults()
	user.Validate(results)
	switch {
	case len(results.Issues) > 0:
		return nil, fmt.Errorf("the user is not valid: %w", results.Issues[0])
	case user.Subject != r.user:
		return nil, errors.New("the user is another client")
	}
	return user, nil
}

var (
	errRefused  = errors.New("the service refuses the client")
	errNoReason = errors.New("the service gives no reason")
)

// Refused reports whether an error of Request.Read is the service's decision, and not a defect of its answer.
func Refused(err error) bool { return errors.Is(err, errRefused) || errors.Is(err, errNoReason) }
