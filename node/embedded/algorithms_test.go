package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/node/embedded/internal/resolver"
)

func newKeyOf(kind nkeys.PrefixByte, alg nkeys.Alg) key {
	pair := must(nkeys.CreatePair(kind, alg))
	return key{pair, must(pair.PublicKey())}
}

func TestConfigurationTakesPostQuantumKeys(t *testing.T) {
	const callout = "authorization { users: [{user: u, password: p}], auth_callout { auth_users: [u], "
	trusted := "trusted_keys: " + newKey(nkeys.CreateOperator).public + "\nresolver: MEMORY\n"
	for frame, kind := range map[string]nkeys.PrefixByte{
		"authorization { users: [{nkey: %s}] }":                                      nkeys.PrefixByteUser,
		"leafnodes { port: 7422, authorization { nkey: %s } }":                       nkeys.PrefixByteUser,
		`leafnodes { remotes: [{url: "nats://127.0.0.1:7422", seed: %s}] }`:          nkeys.PrefixByteSeed,
		"trusted_keys: %s\nresolver: MEMORY":                                         nkeys.PrefixByteOperator,
		trusted + "resolver_pinned_accounts: [%s]":                                   nkeys.PrefixByteAccount,
		callout + "issuer: %s } }":                                                   nkeys.PrefixByteAccount,
		callout + "xkey: %s, issuer: " + newKey(nkeys.CreateAccount).public + " } }": nkeys.PrefixByteCurve,
	} {
		algorithms := []nkeys.Alg{nkeys.AlgEd25519, nkeys.AlgMLDSA44}
		if kind == nkeys.PrefixByteCurve {
			algorithms = []nkeys.Alg{nkeys.AlgX25519, nkeys.AlgXWingMLDSA44}
		}
		for _, alg := range algorithms {
			var value string
			if kind != nkeys.PrefixByteSeed {
				value = newKeyOf(kind, alg).public
			} else {
				value = string(must(newKeyOf(nkeys.PrefixByteUser, alg).Seed()))
			}
			isPinned := strings.Contains(frame, "pinned")
			if isPinned {
				value = auth.KeyID(value)
			}
			text := fmt.Sprintf(frame, value)
			if err := checkOnly(&Options{Config: text}); err != nil {
				t.Errorf("%s with %s: %v", frame, alg, err)
			}

			verifies := kind != nkeys.PrefixByteSeed && !isPinned
			if err := checkOnly(&Options{Config: text + "\nallowed_algorithms: [ed25519]"}); (err != nil) != (verifies && alg.IsPostQuantum()) {
				t.Errorf("%s with %s, if only Ed25519 is allowed: %v", frame, alg, err)
			}
		}
	}
}

func TestIDOfAKeyIsRefusedWhereItWouldHaveToVerify(t *testing.T) {
	id := auth.KeyID(newKeyOf(nkeys.PrefixByteOperator, nkeys.AlgMLDSA44).public)
	if err := checkOnly(&Options{Config: "resolver: MEMORY\ntrusted_keys: " + id}); !strings.Contains(fmt.Sprint(err), "only the ID of an ML-DSA-44 key") {
		t.Error(err)
	}
}

func TestOperatorFileMayHaveAnyLabel(t *testing.T) {
	k, file := newKey(nkeys.CreateOperator), filepath.Join(t.TempDir(), "operator.jwt")
	want := k.signs(jwt.NewOperatorClaims(k.public))
	must(0, os.WriteFile(file, []byte("-----BEGIN OPERATOR-----\n"+want+"\n------END OPERATOR------"), 0o600))
	if _, got, err := operator(file); got != want {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestDeletionMustBeReadableByOlderResolvers(t *testing.T) {
	k := newKey(nkeys.CreateOperator)
	request := func(account key) string {
		claims := jwt.NewGenericClaims(k.public)
		claims.Data["accounts"] = []string{account.public}
		return k.signs(claims)
	}
	ordinary := request(newKey(nkeys.CreateAccount))
	for text, valid := range map[string]bool{
		ordinary + "\n": true, ordinary + " ": false, request(newKeyOf(nkeys.PrefixByteAccount, nkeys.AlgMLDSA44)): false,
	} {
		claims, err := auth.ParseToken[*jwt.GenericClaims](text)
		if err == nil {
			_, err = resolver.NewDeletion(text, claims)
		}
		if (err == nil) != valid {
			t.Errorf("request of %d bytes: %v", len(text), err)
		}
	}
}
