package connect

import (
	"fmt"
	"os"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/cmd/internal/terminal"
	"weir/disk/textfile"
	"weir/node/auth/keyfile"
)

// credentialsOption logs in with a credentials file. It reads the file for each connection, so that a long command outlasts a renewal.
func credentialsOption(file string) nats.Option {
	file = expandPath(file)
	warned := false
	userJWT := func() (string, error) {
		text, err := os.ReadFile(file)
		if err != nil {
			return "", fmt.Errorf("--creds: %w", err)
		}
		token, err := keyfile.JWT(text)
		// This is no error, because a server may need no credentials.
		if err != nil && !warned {
			warned = true
			fmt.Fprintf(terminal.Stderr, "weir: --creds: %s %v; connecting without one\n", file, err)
		}
		return token, nil
	}
	sign := func(nonce []byte) ([]byte, error) {
		pair, err := readKey(file)
		if err != nil {
			return nil, fmt.Errorf("--creds: %w", err)
		}
		return pair.Sign(nonce)
	}
	return nats.UserJWT(userJWT, sign)
}

// nkeyOption logs in with the seed in a file.
func nkeyOption(file string) (nats.Option, error) {
	pair, err := readKey(file)
	if err != nil {
		return nil, err
	}
	public, err := pair.PublicKey()
	if err != nil || !nkeys.IsValidPublicUserKey(public) {
		return nil, fmt.Errorf("%s does not hold the seed of a user, which begins with SU", file)
	}
	return nats.Nkey(public, pair.Sign), nil
}

func readKey(file string) (nkeys.KeyPair, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	pair, err := keyfile.Key(text)
	if err != nil {
		return nil, fmt.Errorf("%s %w", file, err)
	}
	return pair, nil
}

// readText reads a text file, which may have a byte order mark.
func readText(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	return textfile.Decode(text), err
}
