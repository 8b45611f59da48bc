package callout

import (
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/transport/wire"
)

func pair(t *testing.T, create func(nkeys.Alg) (nkeys.KeyPair, error)) (nkeys.KeyPair, string) {
	t.Helper()
	made, err := create(nkeys.AlgEd25519)
	if err != nil {
		t.Fatal(err)
	}
	public, err := made.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return made, public
}

// TestAnswersFitOneRequest changes one thing of an answer at a time.
func TestAnswersFitOneRequest(t *testing.T) {
	key, id := pair(t, nkeys.CreateServer)
	account, issuer := pair(t, nkeys.CreateAccount)
	stranger, _ := pair(t, nkeys.CreateAccount)
	_, user := pair(t, nkeys.CreateUser)
	_, other := pair(t, nkeys.CreateUser)
	_, elsewhere := pair(t, nkeys.CreateServer)
	server := &Server{ID: jwt.ServerID{ID: id, Name: "n"}, Key: key}
	login := &auth.CalloutRequest{Callout: auth.Callout{Issuer: issuer}, Connect: wire.Connect{User: "joe", Password: "pw", Sig: "s"}, Proof: auth.Proof{Nonce: "n"}}
	request, err := server.Ask(login, &jwt.ClientInformation{Host: "h"}, user, 2_000_000_000e9)
	if err != nil {
		t.Fatal(err)
	}
	asked, err := jwt.DecodeAuthorizationRequestClaims(string(request.Body))
	if err != nil || asked.ConnectOptions.Password != "pw" || asked.ClientInformation.Nonce != "n" || asked.Server.ID != id || len(request.Header) > 0 {
		t.Fatalf("request %+v: %v", asked, err)
	}
	for want, change := range map[string]func(r *jwt.AuthorizationResponseClaims, u *jwt.UserClaims, signer *nkeys.KeyPair){
		"":                  func(*jwt.AuthorizationResponseClaims, *jwt.UserClaims, *nkeys.KeyPair) {},
		"another client":    func(r *jwt.AuthorizationResponseClaims, _ *jwt.UserClaims, _ *nkeys.KeyPair) { r.Subject = other },
		"another server":    func(r *jwt.AuthorizationResponseClaims, _ *jwt.UserClaims, _ *nkeys.KeyPair) { r.Audience = elsewhere },
		"is unknown":        func(_ *jwt.AuthorizationResponseClaims, _ *jwt.UserClaims, s *nkeys.KeyPair) { *s = stranger },
		"is another client": func(_ *jwt.AuthorizationResponseClaims, u *jwt.UserClaims, _ *nkeys.KeyPair) { u.Subject = other },
	} {
		response, claims, signer := jwt.NewAuthorizationResponseClaims(user), jwt.NewUserClaims(user), account
		response.Audience = id
		change(response, claims, &signer)
		if response.Jwt, err = claims.Encode(account); err != nil {
			t.Fatal(err)
		}
		text, err := response.Encode(signer)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := request.Read([]byte(text)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for _, text := range []string{"", "x", "eyJ"} {
		if _, err := request.Read([]byte(text)); err == nil {
			t.Errorf("%q lets the client in", text)
		}
	}
}
