package host

import (
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/node/event"
	"weir/spec/ident"
)

// CalloutTimeoutDefault bounds an auth callout if no authorization timeout is configured.
const CalloutTimeoutDefault = 2 * time.Second

var errCalloutLate = errors.New("authorization callout: no answer in time")

// delegate completes an authentication by auth callout, if the configuration requires one.
func (h *Host) delegate(id ident.Conn, result *auth.AuthResult, address string) {
	q := result.CalloutRequest()
	if q == nil || h.options.Callout == nil {
		return
	}
	user, err := h.requestCallout(id, q, address)
	if err != nil {
		h.options.Log.Warn(fmt.Sprintf("%s - %s:%d - %v", address, q.Proof.ConnType.Short(), id, err))
	}
	result.Respond(user, err)
}

// requestCallout sends the callout request and waits for the response. It blocks only the reader of the client's connection.
func (h *Host) requestCallout(id ident.Conn, q *auth.CalloutRequest, address string) (*jwt.UserClaims, error) {
	pair, err := nkeys.CreateUser()
	if err != nil {
		return nil, err
	}
	key, err := pair.PublicKey()
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	timeout := time.Duration(h.options.Node.Engine.Limits.AuthTimeoutNanos)
	h.mu.Unlock()
	if timeout <= 0 {
		timeout = CalloutTimeoutDefault
	}
	client := jwt.ClientInformation{Host: address, ID: uint64(id), User: q.Connect.User, Name: q.Connect.Name, Kind: "Client", Type: "nats"}
	switch q.Proof.ConnType {
	case auth.WebSocket:
		client.Type = "websocket"
	case auth.LeafNode, auth.LeafWebSocket:
		client.Kind, client.Type = "Leafnode", ""
	}
	request, err := h.options.Callout.Ask(q, &client, key, time.Now().Add(timeout).UnixNano())
	if err != nil {
		return nil, fmt.Errorf("authorization callout: %w", err)
	}
	answer, end := h.request(&event.Request{Account: q.Account, Subject: auth.CalloutSubject, Header: request.Header, Body: request.Body}, 1)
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
