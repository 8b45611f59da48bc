package host

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/node/auth/callout"
	"weir/node/auth/keypair"
	"weir/node/event"
	"weir/node/monitor/collector"
	"weir/spec/ident"
)

// CalloutTimeoutDefault bounds an auth callout if no authorization timeout is configured.
const CalloutTimeoutDefault = 2 * time.Second

var errCalloutLate = errors.New("authorization callout: no answer in time; check that the service runs, and logs in as one of auth_users")

// delegate completes an authentication by auth callout, if the configuration requires one. In operator mode it returns the account in which
// the service places the client, otherwise "".
func (h *Host) delegate(id ident.Conn, result *auth.AuthResult) (account string) {
	q := result.CalloutRequest()
	if q == nil || h.options.Callout == nil {
		return ""
	}
	user, err := h.requestCallout(id, q)
	result.Respond(user, err)
	if err != nil && !callout.Refused(err) {
		h.NoteRefusal(collector.CalloutFailed, q.Account)
	}
	if err != nil {
		h.options.Log.Warn(fmt.Sprintf("%s - %s:%d - %v", q.Proof.Address, q.Proof.ConnType.Short(), id, err))
		return ""
	}
	return q.Target(user)
}

// requestCallout sends the callout request and waits for the response. It blocks only the reader of the client's connection.
func (h *Host) requestCallout(id ident.Conn, q *auth.CalloutRequest) (*jwt.UserClaims, error) {
	pair, err := keypair.Generate(nkeys.PrefixByteUser)
	if err != nil {
		return nil, err
	}
	key, err := pair.PublicKey()
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	timeout := time.Duration(h.options.Node.Engine.Limits.AuthTimeoutNanos)
	server := *h.options.Callout
	server.ID.Tags = h.calloutTags
	var state *tls.ConnectionState
	if c := h.conns[id]; c != nil {
		state = c.tls
	}
	h.mu.Unlock()
	if timeout <= 0 {
		timeout = CalloutTimeoutDefault
	}
	client := jwt.ClientInformation{Host: q.Proof.Address, ID: uint64(id), Name: q.Connect.Name, Kind: "Client", Type: "nats"}
	switch q.Proof.ConnType {
	case auth.WebSocket:
		client.Type = "websocket"
	case auth.MQTT, auth.MQTTWebSocket:
		client.Type = "mqtt"
		client.MQTT = q.Proof.ClientID
	case auth.LeafNode, auth.LeafWebSocket:
		client.Kind, client.Type = "Leafnode", ""
	}
	request, err := server.AskWithTLS(q, &client, clientTLS(state), key, time.Now().Add(timeout).UnixNano())
	if err != nil {
		return nil, fmt.Errorf("authorization callout: %w", err)
	}
	answer, end := h.request(&event.Request{Account: q.Account, Subject: auth.CalloutSubject, Header: request.Header, Body: request.Body})
	defer end()
	late := time.NewTimer(timeout)
	defer late.Stop()
	select {
	case text := <-answer:
		user, err := request.Read(text)
		if err != nil {
			return nil, fmt.Errorf("authorization callout: %w", err)
		}
		return user, nil
	case <-late.C:
		return nil, errCalloutLate
	case <-h.quit:
		return nil, errCalloutLate
	}
}

// clientTLS describes a TLS session to a callout service; nil for none.
func clientTLS(state *tls.ConnectionState) *jwt.ClientTLS {
	if state == nil {
		return nil
	}
	described := &jwt.ClientTLS{Version: versionName(state.Version), Cipher: tls.CipherSuiteName(state.CipherSuite)}
	for _, chain := range state.VerifiedChains {
		described.VerifiedChains = append(described.VerifiedChains, encodePEM(chain))
	}
	if len(state.VerifiedChains) == 0 {
		described.Certs = encodePEM(state.PeerCertificates)
	}
	return described
}

func encodePEM(certificates []*x509.Certificate) (texts []string) {
	for _, c := range certificates {
		texts = append(texts, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})))
	}
	return texts
}
