package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/node/auth/keyfile"
)

// nsc 2.16 has made the files in testdata/nsc, whose keys guard nothing:
//
//	nsc add operator O --sys --generate-signing-key
//	nsc add account A
//	nsc add user -a A default
//	nsc add user -a A classical --alg ed25519
//	nsc add account B --alg mldsa87
//	nsc edit account B --sk generate --require-signing-keys
//	nsc add user -a B largest --alg mldsa87
//	nsc add export -a A --subject news --private
//	nsc generate activation -a A --subject news --target-account B -o token.jwt
//	nsc add import -a B --token token.jwt
//	nsc generate config --mem-resolver
//	nsc generate creds -a ACCOUNT -n USER

// fromNSC returns the configuration that nsc has made, and a function that gives the file of a user. It leaves the source directory.
func fromNSC(t *testing.T) (text string, credentials func(user string) string) {
	dir := must(filepath.Abs("testdata/nsc"))
	t.Chdir(t.TempDir())
	return string(must(os.ReadFile(filepath.Join(dir, "server.conf")))), func(user string) string { return filepath.Join(dir, user+".creds") }
}

// signerOf signs nonces as a library that supports post-quantum keys does.
func signerOf(pair nkeys.KeyPair, way auth.ConnType) nats.SignatureHandler {
	return func(nonce []byte) ([]byte, error) { return auth.SignNonce(pair, nonce, way) }
}

func loginWith(token string, pair nkeys.KeyPair, way auth.ConnType) nats.Option {
	return nats.UserJWT(func() (string, error) { return token, nil }, signerOf(pair, way))
}

func loginFrom(credentials string) nats.Option {
	file := must(os.ReadFile(credentials))
	return loginWith(must(keyfile.JWT(file)), must(keyfile.Key(file)), auth.Standard)
}

// withWrongSignature changes one character in the signature of a JWT.
func withWrongSignature(token string) string {
	at, other := len(token)-200, "A"
	if token[at] == 'A' {
		other = "B"
	}
	return token[:at] + other + token[at+1:]
}

func TestUsersThatNSCHasMadeLogIn(t *testing.T) {
	text, credentials := fromNSC(t)
	p := startServer(t, text)

	importer := connect(t, p, loginFrom(credentials("largest")))
	sub := must(importer.SubscribeSync("news"))
	must(0, importer.FlushTimeout(patience))
	for user, login := range map[string]nats.Option{
		"default": loginFrom(credentials("default")), "classical": nats.UserCredentials(credentials("classical")),
	} {
		must(0, connect(t, p, login).Publish("news", []byte(user)))
		if m := must(sub.NextMsg(patience)); string(m.Data) != user {
			t.Errorf("the import has brought %q from %s", m.Data, user)
		}
	}

	file := must(os.ReadFile(credentials("default")))
	token, pair := must(keyfile.JWT(file)), must(keyfile.Key(file))
	if !admits(t, p, loginWith(token, pair, auth.Standard)) {
		t.Error("the login that the following ones change is refused")
	}
	for name, login := range map[string]nats.Option{
		"a wrong signature of the JWT": loginWith(withWrongSignature(token), pair, auth.Standard),
		"another key":                  loginWith(token, newKeyOf(nkeys.PrefixByteUser, nkeys.AlgMLDSA44), auth.Standard),
		"the signature of a leaf node": loginWith(token, pair, auth.LeafNode),
	} {
		if admits(t, p, login) {
			t.Errorf("a user with %s is admitted", name)
		}
	}
}

func TestWhatNSCHasMadeIsRefusedWithTheCause(t *testing.T) {
	text, _ := fromNSC(t)
	if err := checkOnly(&Options{Config: text + "allowed_algorithms: [ed25519]"}); !strings.Contains(fmt.Sprint(err), "ML-DSA-44, which") {
		t.Errorf("with only Ed25519 allowed: %v", err)
	}

	tokens := 0
	for word := range strings.FieldsSeq(text) {
		if strings.HasPrefix(word, "eyJ") {
			tokens++
			if checkOnly(&Options{Config: strings.Replace(text, word, withWrongSignature(word), 1)}) == nil {
				t.Errorf("JWT %d is accepted with a wrong signature", tokens)
			}
		}
	}
	if tokens != 4 {
		t.Errorf("the configuration has %d JWTs, and not those of an operator and three accounts", tokens)
	}
}

func TestPostQuantumOperatorPushesAndDeletesAccounts(t *testing.T) {
	t.Chdir(t.TempDir())
	newPair := func(kind nkeys.PrefixByte) key { return newKeyOf(kind, nkeys.AlgMLDSA44) }
	operator, stranger, account := newPair(nkeys.PrefixByteOperator), newPair(nkeys.PrefixByteOperator), newPair(nkeys.PrefixByteAccount)
	system := newKey(nkeys.CreateAccount)
	text := fmt.Sprintf("trusted_keys: %s\nsystem_account: %s\nresolver { type: full, dir: jwt, allow_delete: true }\nresolver_preload { %[2]s: %s }",
		operator.public, system.public, operator.signs(jwt.NewAccountClaims(system.public)))
	p := startServer(t, text)
	user := newKey(nkeys.CreateUser)
	loginTo := func(account key) nats.Option {
		return nats.UserJWTAndSeed(account.signs(jwt.NewUserClaims(user.public)), string(must(user.Seed())))
	}
	admin := connect(t, p, loginTo(system))
	accepts := func(verb, token string) bool {
		return !strings.Contains(string(must(admin.Request("$SYS.REQ.CLAIMS."+verb, []byte(token), patience)).Data), `"error"`)
	}

	pushed := operator.signs(jwt.NewAccountClaims(account.public))
	if accepts("UPDATE", withWrongSignature(pushed)) || accepts("UPDATE", stranger.signs(jwt.NewAccountClaims(account.public))) {
		t.Error("an account that the operator has not signed is accepted")
	}
	if !accepts("UPDATE", pushed) || !admits(t, p, loginTo(account)) {
		t.Fatal("the operator's account is refused")
	}
	if s := must(load(&Options{Config: text}, nil)); s.accounts.Get(auth.KeyID(account.public)) == nil {
		t.Error("the stored account is not read again")
	}

	request := jwt.NewGenericClaims(auth.KeyID(operator.public))
	request.Data["accounts"] = []string{auth.KeyID(account.public)}
	deletion := operator.signs(request)
	if accepts("DELETE", withWrongSignature(deletion)) {
		t.Error("a deletion that the operator has not signed is accepted")
	}
	if !accepts("DELETE", deletion) || p.current.Load().accounts.Get(auth.KeyID(account.public)) != nil {
		t.Error("the operator's deletion has no effect")
	}
}

func TestCalloutWithPostQuantumKeys(t *testing.T) {
	t.Chdir(t.TempDir())
	issuer, user := newKeyOf(nkeys.PrefixByteAccount, nkeys.AlgMLDSA65), newKeyOf(nkeys.PrefixByteUser, nkeys.AlgMLDSA87)
	curve := newKeyOf(nkeys.PrefixByteCurve, nkeys.AlgXWingMLDSA44)
	const text = `accounts { AUTH { users: [{nkey: %s}] }, A {} }
		authorization { timeout: 60, auth_callout { issuer: %s, xkey: %s, account: AUTH, auth_users: [%[1]s] } }`
	p := startServer(t, fmt.Sprintf(text, user.public, issuer.public, curve.public))

	service := connect(t, p, nats.Nkey(user.public, signerOf(user, auth.Standard)))
	must(service.Subscribe(auth.CalloutSubject, func(m *nats.Msg) {
		server := m.Header.Get("Nats-Server-Xkey")
		request := must(jwt.DecodeAuthorizationRequestClaims(string(must(curve.Open(m.Data, server)))))
		claims, response := jwt.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
		claims.Audience = "A"
		response.Audience, response.Jwt = request.Server.ID, issuer.signs(claims)
		if request.ConnectOptions.Token == "wrong user" {
			response.Jwt = withWrongSignature(response.Jwt)
		}
		answer := []byte(issuer.signs(response))
		switch request.ConnectOptions.Token {
		case "wrong response":
			answer = []byte(withWrongSignature(string(answer)))
		case "sealed":
			answer = must(curve.Seal(answer, server))
		}
		must(0, m.Respond(answer))
	}))
	must(0, service.FlushTimeout(patience))

	for token, want := range map[string]bool{"plain": true, "sealed": true, "wrong user": false, "wrong response": false} {
		if got := admits(t, p, nats.Token(token)); got != want {
			t.Errorf("%s: admitted: %t", token, got)
		}
	}
}

func TestPostQuantumActivationTokenNeedsTheSignatureOfTheExporter(t *testing.T) {
	t.Chdir(t.TempDir())
	operator, user := newKeyOf(nkeys.PrefixByteOperator, nkeys.AlgMLDSA44), newKey(nkeys.CreateUser)
	exporter, importer := newKeyOf(nkeys.PrefixByteAccount, nkeys.AlgMLDSA44), newKey(nkeys.CreateAccount)
	from, to := jwt.NewAccountClaims(exporter.public), jwt.NewAccountClaims(importer.public)
	for subject, change := range map[jwt.Subject]func(string) string{"wrong": withWrongSignature, "right": strings.Clone} {
		token := jwt.NewActivationClaims(to.Subject)
		token.ImportSubject, token.ImportType = subject, jwt.Stream
		from.Exports.Add(&jwt.Export{Subject: subject, Type: jwt.Stream, TokenReq: true})
		to.Imports.Add(&jwt.Import{Subject: subject, Type: jwt.Stream, Account: from.Subject, Token: change(exporter.signs(token))})
	}
	const text = "trusted_keys: %s\nresolver: MEMORY\nresolver_preload { %s: %s, %s: %s }"
	p := startServer(t, fmt.Sprintf(text, operator.public, from.Subject, operator.signs(from), to.Subject, operator.signs(to)))
	connectTo := func(account key) *nats.Conn {
		return connect(t, p, loginWith(account.signs(jwt.NewUserClaims(user.public)), user, auth.Standard))
	}

	sender, receiver := connectTo(exporter), connectTo(importer)
	sub := must(receiver.SubscribeSync("*"))
	must(0, receiver.FlushTimeout(patience))
	must(0, sender.Publish("wrong", nil))
	must(0, sender.Publish("right", nil))
	if m := must(sub.NextMsg(patience)); m.Subject != "right" {
		t.Errorf("the import of %s is active", m.Subject)
	}
}
