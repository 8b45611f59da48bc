// Package resolver reaches the places where the JWTs of accounts are kept: a directory with one file for each, and a web server with one
// URL for each.
//
// It promises that a file is the old or the new one whole, also after a power cut, and that what it can not use stays where it is.
package resolver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"weir/disk/osfs"
	"weir/node/auth"
	"weir/node/auth/keyfile"
)

// The names of files begin with the key of the account and end with jwtSuffix, or deletedSuffix once it was deleted: it stays deleted when
// another server still has it.
const (
	jwtSuffix     = ".jwt"
	deletedSuffix = jwtSuffix + ".deleted"
)

// Unusable is an account that is left out, and the line that says why.
type Unusable struct {
	Key, Why string
	// Account is nil if the file is damaged.
	Account *auth.Account
}

// Read returns the accounts in a directory; known spares it decoding. An account whose JWT is damaged, or not signed by one of the operators any
// more, is left out: the server has to start for all others.
func Read(dir string, trust *auth.TrustConfig, known Accounts) (stored Accounts, unusable []Unusable, err error) {
	stored = Accounts{}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return stored, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("resolver: %w", err)
	}
	for _, e := range entries {
		key, ends := strings.CutSuffix(e.Name(), jwtSuffix)
		if !ends || !auth.IsAccountKey(key) {
			continue
		}
		name := filepath.Join(dir, e.Name())
		a, err := readOne(name, key, trust, known)
		if err != nil {
			unusable = append(unusable, Unusable{key, fmt.Sprintf("resolver: account %s is left out: %s: %v", key, name, err), a})
			continue
		}
		stored[key] = a
	}
	return stored, unusable, nil
}

// readOne returns the account in a file. It is also returned with the error that no trusted operator has signed it.
func readOne(name, key string, trust *auth.TrustConfig, known Accounts) (*auth.Account, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	a, err := known.Decode(key, jwtIn(data), trust)
	switch {
	case err != nil:
		return nil, err
	case a.Claims.Subject != key:
		return nil, errors.New("it is the JWT of another account than the one that it is named after")
	case !a.SignedBy(trust.Keys):
		return a, fmt.Errorf("it is not signed by a trusted operator, but by key %s", a.Claims.Issuer)
	}
	return a, nil
}

// jwtIn returns the content of an account's file, which somebody may have saved with an editor.
func jwtIn(file []byte) string { return strings.TrimSpace(string(keyfile.Clean(file))) }

// Holds reports whether the file of an account has just that JWT.
func Holds(dir, account, text string) bool {
	data, err := os.ReadFile(filepath.Join(dir, account+jwtSuffix))
	return err == nil && jwtIn(data) == text
}

// Store replaces the file of an account.
func Store(dir, account, text string) error { return replaceFile(dir, account, jwtSuffix, text) }

func replaceFile(dir, name, suffix, text string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "."+name)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), filepath.Join(dir, name+suffix))
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return osfs.SyncDir(dir)
}

// Delete marks the file of an account as deleted, if there is one.
func Delete(dir, account string) error {
	name := filepath.Join(dir, account)
	err := os.Rename(name+jwtSuffix, name+deletedSuffix)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return osfs.SyncDir(dir) // or a power cut brings the account back
}

// Purge removes the file that Delete has left, if there is one.
func Purge(dir, account string) error {
	if err := os.Remove(filepath.Join(dir, account+deletedSuffix)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// Deleted returns the JWT of an account that was deleted; an error like os.ErrNotExist when it was not.
func Deleted(dir, account string) (string, error) {
	data, err := os.ReadFile(filepath.Join(dir, account+deletedSuffix))
	return jwtIn(data), err
}
