// Package keypair makes the nkeys that Weir uses: X25519 keys for encryption, and Ed25519 keys for everything else. Only a callout
// service with a post-quantum key for encryption needs an X-Wing key.
//
// Version 1.0 of the nkeys library has added the algorithm to the parameters of its constructors, and nats-server 2.15 compiles only with
// version 0.5. A program that links both servers must therefore replace the library with version 0.5, as spec/sidebyside does. This
// package compiles with either version, so all code that other programs can import makes its keys here.
package keypair

import "github.com/nats-io/nkeys"

// Generate returns a new random pair of keys, for the role that kind names. The result is not deterministic, so only edges may call it.
func Generate(kind nkeys.PrefixByte) (nkeys.KeyPair, error) {
	return create(nkeys.CreatePair, kind)
}

// GeneratePostQuantumCurve returns a new random X-Wing pair, or nil with version 0.5 of the library. Only edges may call it.
func GeneratePostQuantumCurve() (nkeys.KeyPair, error) {
	if constructor, isNew := any(nkeys.CreatePair).(createPair); isNew {
		return constructor(nkeys.PrefixByteCurve, nkeys.AlgXWingMLDSA44)
	}
	return nil, nil
}

// FromRawSeed returns the pair of keys that 32 bytes determine, for the role that kind names.
func FromRawSeed(kind nkeys.PrefixByte, seed []byte) (nkeys.KeyPair, error) {
	return derive(nkeys.FromRawSeed, kind, seed)
}

// The signatures of the constructors in versions 1.0 and 0.5. Those of version 0.5 choose the same algorithms as the function algorithm.
type (
	createPair     = func(nkeys.PrefixByte, nkeys.Alg) (nkeys.KeyPair, error)
	createPairOld  = func(nkeys.PrefixByte) (nkeys.KeyPair, error)
	fromRawSeed    = func(nkeys.PrefixByte, nkeys.Alg, []byte) (nkeys.KeyPair, error)
	fromRawSeedOld = func(nkeys.PrefixByte, []byte) (nkeys.KeyPair, error)
)

// The constraints of create and derive make the compiler refuse a version of the library that has a third signature.
func create[F createPair | createPairOld](constructor F, kind nkeys.PrefixByte) (nkeys.KeyPair, error) {
	if old, isOld := any(constructor).(createPairOld); isOld {
		return old(kind)
	}
	return any(constructor).(createPair)(kind, algorithm(kind))
}

func derive[F fromRawSeed | fromRawSeedOld](constructor F, kind nkeys.PrefixByte, seed []byte) (nkeys.KeyPair, error) {
	if old, isOld := any(constructor).(fromRawSeedOld); isOld {
		return old(kind, seed)
	}
	return any(constructor).(fromRawSeed)(kind, algorithm(kind), seed)
}

func algorithm(kind nkeys.PrefixByte) nkeys.Alg {
	if kind == nkeys.PrefixByteCurve {
		return nkeys.AlgX25519
	}
	return nkeys.AlgEd25519
}
