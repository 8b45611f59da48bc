package connect

import (
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/node/auth/keyfile"
)

// Login identifies a user. Creds and NKey are names of files. Each field but User may also be a reference such as env://VARIABLE.
type Login struct {
	User     string `json:"user"`
	Password string `json:"password"`
	Token    string `json:"token"`
	Creds    string `json:"creds"`
	NKey     string `json:"nkey"`
	JWT      string `json:"user_jwt"`
	Seed     string `json:"user_seed"`
}

func (l Login) options() ([]nats.Option, error) {
	var options []nats.Option
	if l.User != "" {
		password, err := readSecret(l.Password)
		if err != nil {
			return nil, fmt.Errorf("--password: %w", err)
		}
		options = append(options, nats.UserInfo(l.User, password))
	}
	if l.Token != "" {
		token, err := readSecret(l.Token)
		if err != nil {
			return nil, fmt.Errorf("--token: %w", err)
		}
		options = append(options, nats.Token(token))
	}

	switch {
	case l.Creds != "":
		options = append(options, credentialsOption(l.Creds))
	case l.JWT != "":
		option, err := jwtOption(l.JWT, l.Seed)
		if err != nil {
			return nil, err
		}
		options = append(options, option)
	case l.NKey != "":
		option, err := nkeyOption(l.NKey)
		if err != nil {
			return nil, fmt.Errorf("--nkey: %w", err)
		}
		options = append(options, option)
	}
	return options, nil
}

// credentialsOption logs in with a credentials file. It reads the file for each connection, so that a long command outlasts a renewal.
func credentialsOption(file string) nats.Option {
	file = expandPath(file)
	userJWT := func() (string, error) {
		text, err := readSource(file)
		if err != nil {
			return "", fmt.Errorf("--creds: %w", err)
		}
		token, err := keyfile.JWT(text)
		if err != nil {
			// A server with a no_auth_user would admit the command to that user's account, and a backup would save the wrong streams.
			return "", fmt.Errorf("--creds: %s %w; restore the file, or name none if the server needs no login", printable(file), err)
		}
		return token, nil
	}
	sign := func(nonce []byte) ([]byte, error) {
		pair, err := readKey(file)
		if err != nil {
			return nil, fmt.Errorf("--creds: %w", err)
		}
		return signerOf(pair)(nonce)
	}
	return nats.UserJWT(userJWT, sign)
}

// jwtOption logs in with a JWT and its seed. The JWT of a bearer token needs no seed.
func jwtOption(jwt, seed string) (nats.Option, error) {
	token, err := readSecret(jwt)
	if err != nil {
		return nil, fmt.Errorf("the user's JWT: %w", err)
	}
	userJWT := func() (string, error) { return token, nil }
	if seed == "" {
		return nats.UserJWT(userJWT, func([]byte) ([]byte, error) { return nil, nil }), nil
	}

	text, err := readSecret(seed)
	if err != nil {
		return nil, fmt.Errorf("the user's seed: %w", err)
	}
	pair, err := keyfile.Key([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("the value for the user's seed %w", err)
	}
	return nats.UserJWT(userJWT, signerOf(pair)), nil
}

// nkeyOption logs in with the seed in a file.
func nkeyOption(file string) (nats.Option, error) {
	pair, err := readKey(file)
	if err != nil {
		return nil, err
	}
	public, err := pair.PublicKey()
	if err != nil || !nkeys.IsValidPublicUserKey(public) {
		return nil, fmt.Errorf("%s does not hold the seed of a user, which begins with SU", printable(file))
	}
	return nats.Nkey(public, signerOf(pair)), nil
}

func signerOf(pair nkeys.KeyPair) nats.SignatureHandler {
	return func(nonce []byte) ([]byte, error) { return auth.SignNonce(pair, nonce, auth.Standard) }
}

func readKey(file string) (nkeys.KeyPair, error) {
	text, err := readSource(file)
	if err != nil {
		return nil, err
	}
	pair, err := keyfile.Key(text)
	if err != nil {
		return nil, fmt.Errorf("%s %w", printable(file), err)
	}
	return pair, nil
}
