package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
)

// This file has what post-quantum keys mean for a configuration.

// largeConnectLineBytes is nats-server's limit for a CONNECT that may have a post-quantum JWT and signature. Those take up to 17 KiB.
const largeConnectLineBytes = 64 << 10

// ConnectLineBytes returns the limit on the CONNECT line, or 0 if that of the other lines applies.
func (c *Config) ConnectLineBytes() int {
	if c.MaxConnectLineBytes == 0 && (c.Trust.Enabled() || c.Authorization.Callout != nil || c.postQuantumKey() != "") {
		return max(largeConnectLineBytes, c.MaxControlLineBytes)
	}
	return c.MaxConnectLineBytes
}

// postQuantumKey returns one of the post-quantum keys whose signatures the configuration accepts, or "". It does not read operators' JWTs.
func (c *Config) postQuantumKey() string {
	keys := append(slices.Clone(c.Trust.Keys), c.LeafNodes.Nkey)
	if callout := c.Authorization.Callout; callout != nil {
		keys = append(keys, callout.Issuer, callout.Key)
	}
	users := slices.Clone(c.Authorization.Users)
	for _, a := range c.Accounts {
		users = append(users, a.Users...)
	}
	for _, u := range users {
		if u.Nkey {
			keys = append(keys, u.Name)
		}
	}

	if at := slices.IndexFunc(keys, auth.IsPostQuantum); at >= 0 {
		return keys[at]
	}
	return ""
}

// takeAlgorithms reads allowed_algorithms, which may list all algorithms or only Ed25519. An Ed25519 key can sign nothing that has a
// post-quantum key, so the second list is enforced by refusing such keys in the configuration.
func (t *Trust) takeAlgorithms(v value) {
	listed := map[string]bool{}
	for _, name := range v.texts() {
		if !jwt.IsAllowedAlgorithm(name) {
			v.problem("algorithm %q in %q is none that weir knows: ed25519, ML-DSA-44, ML-DSA-65 and ML-DSA-87 are", name, v.key)
			return
		}
		listed[strings.ToLower(name)] = true
	}

	delete(listed, jwt.AlgorithmNkey) // "ed25519", the name in JWTs of version 1, stands for both
	t.ClassicalOnly = len(listed) == 1
	if !listed[jwt.AlgorithmNkeyOld] || !t.ClassicalOnly && len(listed) < len(nkeys.SignatureAlgorithms()) {
		v.problem("option %q is not supported by this version of weir unless it lists \"ed25519\", alone or with all of ML-DSA-44, "+
			"ML-DSA-65 and ML-DSA-87", v.key)
	}
}

// NotAllowedAlgorithm is the refusal of a post-quantum key under Trust.ClassicalOnly.
func NotAllowedAlgorithm(key string) error {
	return fmt.Errorf("key %s has the algorithm %s, which allowed_algorithms does not list; remove that option, or make the key with "+
		"the flag --alg ed25519 of nsc", auth.KeyID(key), nkeys.Algorithm(key))
}

// needsWholeKey refuses the ID of a post-quantum key where the server has no other way to learn the key.
func (v value) needsWholeKey(key string) {
	if auth.IsOnlyID(key) {
		v.problem("%s in %q is only the ID of an %s key, and verifies no signature; give the whole public key, or make the key with "+
			"the flag --alg ed25519 of nsc", key, v.key, nkeys.Algorithm(key))
	}
}
