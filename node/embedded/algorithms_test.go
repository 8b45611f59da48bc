package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/node/embedded/internal/resolver"
)

func newKeyOf(kind nkeys.PrefixByte, alg nkeys.Alg) key {
	pair := must(nkeys.CreatePair(kind, alg))
	return key{pair, must(pair.PublicKey())}
}

func TestConfigurationRefusesPostQuantumKeys(t *testing.T) {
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
			if err := checkOnly(&Options{Config: fmt.Sprintf(frame, value)}); (err != nil) != alg.IsPostQuantum() {
				t.Errorf("%s with %s: %v", frame, alg, err)
			}
		}
	}
}

func TestOperatorWithPostQuantumKeysIsRefused(t *testing.T) {
	postQuantum, classical := newKeyOf(nkeys.PrefixByteOperator, nkeys.AlgMLDSA44), newKey(nkeys.CreateOperator)

	// A strict operator's own key is not among the trusted keys, so no later check sees it.
	strict := jwt.NewOperatorClaims(postQuantum.public)
	strict.StrictSigningKeyUsage = true
	strict.SigningKeys.Add(classical.public)
	withSystem := jwt.NewOperatorClaims(classical.public)
	withSystem.SystemAccount = newKeyOf(nkeys.PrefixByteAccount, nkeys.AlgMLDSA44).public

	for name, text := range map[string]string{"own key": postQuantum.signs(strict), "system account": classical.signs(withSystem)} {
		if _, _, err := operator(text); !strings.Contains(fmt.Sprint(err), "post-quantum") {
			t.Errorf("%s: %v", name, err)
		}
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
		claims, err := jwt.DecodeGeneric(text)
		if err == nil {
			_, err = resolver.NewDeletion(text, claims)
		}
		if (err == nil) != valid {
			t.Errorf("request of %d bytes: %v", len(text), err)
		}
	}
}
