package connect

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

func embedded(text string) string {
	return "data:;base64," + base64.StdEncoding.EncodeToString([]byte(text))
}

// fromContext returns the settings of a context with the given fields.
func fromContext(t *testing.T, fields map[string]string) Settings {
	document, _ := json.Marshal(fields)
	s, err := Settings{Context: saved(t, "context.json", string(document))}.Resolve()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestEverySecretOfAContextMayBeAReference(t *testing.T) {
	pair, _ := nkeys.CreateUser(nkeys.AlgEd25519)
	seed, _ := pair.Seed()
	credentials := "-----BEGIN JWT-----\neyJ0\n-----END JWT-----\n-----BEGIN SEED-----\n" + string(seed) + "\n-----END SEED-----\n"

	for form, refer := range map[string]func(variable, text string) string{
		"embedded": func(_, text string) string { return embedded(text) },
		"file":     func(name, text string) string { return "file://" + saved(t, name, text) },
		"variable": func(name, text string) string {
			t.Setenv(name, text)
			return "env://" + name
		},
	} {
		o := applied(t, fromContext(t, map[string]string{"user": "app", "password": refer("A", "secret\n"), "token": refer("B", "word\r\n")}))
		if o.Password != "secret" || o.Token != "word" {
			t.Errorf("%s: the password is %q, and the token %q", form, o.Password, o.Token)
		}

		for _, fields := range []map[string]string{
			{"creds": refer("C", credentials)},
			{"nkey": refer("D", string(seed))},
			{"user_jwt": refer("E", "eyJ0\n"), "user_seed": refer("F", string(seed)+"\n")},
		} {
			o := applied(t, fromContext(t, fields))
			if signature, err := o.SignatureCB([]byte("nonce")); err != nil || pair.Verify([]byte("nonce"), signature) != nil {
				t.Errorf("%v: the nonce is not signed with the seed: %v", fields, err)
			}
			if fields["nkey"] != "" {
				continue
			}
			if token, err := o.UserJWT(); token != "eyJ0" {
				t.Errorf("%v: the JWT is %q, %v", fields, token, err)
			}
		}
	}
}

func TestOtherPasswordsAreSentAsTheyAre(t *testing.T) {
	for _, password := range []string{"env:x", "data:x", "https://x", "$HOME", "~x"} {
		if o := applied(t, fromContext(t, map[string]string{"user": "app", "password": password})); o.Password != password {
			t.Errorf("%q is sent as %q", password, o.Password)
		}
	}
}

func TestABearerTokenNeedsNoSeed(t *testing.T) {
	o := applied(t, fromContext(t, map[string]string{"user_jwt": "eyJ0"}))
	if _, err := o.SignatureCB([]byte("nonce")); err != nil {
		t.Error(err)
	}
}

func TestNoErrorShowsASecret(t *testing.T) {
	setEnvironment(t, "")
	pair, _ := nkeys.CreateAccount(nkeys.AlgEd25519) // not the key of a user, so that even a well-formed value fails
	raw, _ := pair.Seed()
	seed := string(raw)
	encoded := base64.StdEncoding.EncodeToString(raw)

	for _, field := range []string{"password", "token", "creds", "nkey", "user_jwt", "user_seed", "ca", "cert", "key"} {
		for _, value := range []string{
			seed, "-----BEGIN SEED-----\n" + seed, embedded(seed), embedded(seed) + "!", "data:," + seed, encoded,
			"env://" + seed, "file://" + seed, "op://" + seed, "nsc://" + seed, "vault://" + seed,
		} {
			fields := map[string]string{"url": "nats://127.0.0.1:1", "user": "app", field: value}
			if field == "user_seed" {
				fields["user_jwt"] = "eyJ0"
			}
			_, err := fromContext(t, fields).Connect("test", nats.SetCustomDialer(&refusingDialer{}))
			if text := err.Error(); strings.Contains(text, seed[:20]) || strings.Contains(text, encoded[:20]) {
				t.Errorf("%s: %v", field, err)
			}
		}
	}
}

func TestErrorsNameWhatIsMissing(t *testing.T) {
	for want, login := range map[string]Login{
		"the variable NO_SUCH_PASSWORD is": {User: "app", Password: "env://NO_SUCH_PASSWORD"},
		"open no/such.nk":                  {NKey: "no/such.nk"},
		"only the references":              {Token: "op://vault/item/field"},
	} {
		if _, err := login.options(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
