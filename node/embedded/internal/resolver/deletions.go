package resolver

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/nats-io/jwt/v2"

	"weir/node/auth"
)

// A deleted account has to stay deleted, although its JWT is still in resolver_preload and on the servers that were down. So a server keeps
// a record of each request to delete accounts, and servers exchange these records.
//
// An operator undoes a deletion by pushing the same JWT again, and a server that missed the push must not delete the account a second time.
// So the record also counts the reversals for each account. Its numbers only grow, so two versions merge by taking the larger ones, in any
// order. The numbers are not signed, because whoever can send them can also push the JWT or repeat the request.

// deletionSuffix ends the name of a record's file, which begins with the hash of the request.
const deletionSuffix = ".deletion"

// Deletion is the record of one request to delete accounts. Its JSON is the format both of its file and of the exchange.
type Deletion struct {
	// Request is the JWT that the operator has signed.
	Request string `json:"request"`
	// Through is a time in unix seconds. An account JWT that was issued later is not affected.
	Through int64 `json:"through"`
	// Reversals counts for an account how often the deletion was undone or repeated. It is in force while the count is even.
	Reversals map[string]uint32 `json:"reversals,omitempty"`

	// Issuer and Accounts are taken from Request.
	Issuer   string   `json:"-"`
	Accounts []string `json:"-"`

	token auth.Token[*jwt.GenericClaims]
}

// NewDeletion checks a request that has been parsed from text. The caller decides with SignedBy whether it trusts the request.
func NewDeletion(text string, token auth.Token[*jwt.GenericClaims]) (*Deletion, error) {
	request := token.Claims
	if auth.KeyID(request.Subject) != request.Issuer {
		return nil, errors.New("not self signed")
	}

	malformed := errors.New("malformed request")
	list, ok := request.Data["accounts"].([]any)
	if !ok || auth.IsPadded(text, versionOf(request)) {
		return nil, malformed
	}
	d := &Deletion{Request: text, Through: request.IssuedAt, Reversals: map[string]uint32{}, Issuer: request.Issuer, token: token}
	for _, entry := range list {
		key, ok := entry.(string)
		if !ok || !auth.IsAccountKey(key) {
			return nil, malformed
		}
		d.Accounts = append(d.Accounts, key)
	}
	return d, nil
}

// SignedBy reports whether a trusted key has signed the request.
func (d *Deletion) SignedBy(trust *auth.TrustConfig) bool {
	return slices.Contains(trust.Keys, d.Issuer) && d.token.Verify(auth.Among(trust.PublicKeys...)) == nil
}

// versionOf returns the version of a request's claims. Only those of version 2 state it.
func versionOf(request *jwt.GenericClaims) int {
	if version, stated := request.Data["version"].(float64); stated {
		return int(version)
	}
	return 1
}

// DecodeDeletion reads a record. One from another server counts only after SignedBy.
func DecodeDeletion(data []byte) (*Deletion, error) {
	var record Deletion
	if err := json.Unmarshal(data, &record); err != nil {
		return nil, err
	}
	request, err := auth.ParseToken[*jwt.GenericClaims](record.Request)
	if err != nil {
		return nil, err
	}
	d, err := NewDeletion(record.Request, request)
	if err != nil {
		return nil, err
	}
	d.merge(&record)
	return d, nil
}

func (d *Deletion) encode() string {
	data, _ := json.Marshal(d) // plain fields
	return string(data)
}

func (d *Deletion) merge(other *Deletion) (changed bool) {
	if other.Through > d.Through {
		d.Through, changed = other.Through, true
	}
	for _, key := range d.Accounts {
		if count := other.Reversals[key]; count > d.Reversals[key] {
			d.Reversals[key], changed = count, true
		}
	}
	return changed
}

func (d *Deletion) undone(account string) bool { return d.Reversals[account]%2 == 1 }

// covers reports whether the deletion is in force for a JWT of one of its accounts.
func (d *Deletion) covers(a *auth.Account) bool {
	return a.Claims.IssuedAt <= d.Through && !d.undone(a.Claims.Subject)
}

// Deletions holds the records of a directory. Changes reach the disk with Save. It is not safe for concurrent use.
type Deletions struct {
	dir       string
	byRequest map[string]*Deletion
	byAccount map[string][]*Deletion
	unsaved   map[*Deletion]bool
}

// ReadDeletions reads the records in a directory; "" has none. The notices name the files that are corrupt.
func ReadDeletions(dir string) (ds *Deletions, notices []string, err error) {
	ds = &Deletions{dir: dir, byRequest: map[string]*Deletion{}, byAccount: map[string][]*Deletion{}, unsaved: map[*Deletion]bool{}}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("resolver: %w", err)
	}

	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), deletionSuffix) {
			continue
		}
		name := filepath.Join(dir, e.Name())
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, nil, fmt.Errorf("resolver: %w", err)
		}
		d, err := DecodeDeletion(data)
		if err != nil {
			notices = append(notices, fmt.Sprintf("resolver: %s: %v; deleted accounts may return, so remove this file and delete them again", name, err))
			continue
		}
		ds.Merge(d)
	}
	clear(ds.unsaved)
	return ds, notices, nil
}

// Merge takes over a record, and reports whether it has said anything new.
func (ds *Deletions) Merge(d *Deletion) (changed bool) {
	if own := ds.byRequest[d.Request]; own != nil {
		if changed = own.merge(d); changed {
			ds.unsaved[own] = true
		}
		return changed
	}

	ds.byRequest[d.Request], ds.unsaved[d] = d, true
	for _, key := range d.Accounts {
		ds.byAccount[key] = append(ds.byAccount[key], d)
	}
	return true
}

// Add records a request that an operator has just sent. It is in force even if the same request has been undone before.
func (ds *Deletions) Add(d *Deletion) {
	ds.Merge(d)
	own := ds.byRequest[d.Request]
	for _, key := range own.Accounts {
		if own.undone(key) {
			ds.reverse(own, key)
		}
	}
}

// Undo ends the deletions that cover a JWT which an operator has pushed.
func (ds *Deletions) Undo(a *auth.Account) {
	for _, d := range ds.byAccount[a.Claims.Subject] {
		if d.covers(a) {
			ds.reverse(d, a.Claims.Subject)
		}
	}
}

func (ds *Deletions) reverse(d *Deletion, account string) {
	d.Reversals[account]++
	ds.unsaved[d] = true
}

// Covers reports whether a record deletes a JWT.
func (ds *Deletions) Covers(a *auth.Account) bool {
	return slices.ContainsFunc(ds.byAccount[a.Claims.Subject], func(d *Deletion) bool { return d.covers(a) })
}

// Bars reports whether a JWT must not bring back an account that the directory lacks. Besides the records it consults the file that Delete
// has left, which is the only trace of a deletion by nats-server, or by Weir before 0.11.0.
func (ds *Deletions) Bars(a *auth.Account) bool {
	if ds.dir == "" {
		return false
	}
	if ds.Covers(a) {
		return true
	}

	key := a.Claims.Subject
	text, err := Deleted(ds.dir, key)
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	deleted, err := auth.DecodeAccount(text)
	if err != nil {
		return false
	}
	if slices.ContainsFunc(ds.byAccount[key], func(d *Deletion) bool { return d.undone(key) }) {
		return Supersedes(deleted, a, false) // the account may return, but not without its revocations
	}
	return a.Claims.IssuedAt <= deleted.Claims.IssuedAt
}

// Encode returns the records of the requests that the operators have signed, in an order that is the same on every server.
func (ds *Deletions) Encode(operators []string) (records []string) {
	for _, request := range slices.Sorted(maps.Keys(ds.byRequest)) {
		if d := ds.byRequest[request]; slices.Contains(operators, d.Issuer) {
			records = append(records, d.encode())
		}
	}
	return records
}

// Save writes the records that have changed. After an error, the next call tries again.
func (ds *Deletions) Save() error {
	for d := range ds.unsaved {
		hash := fmt.Sprintf("%x", sha256.Sum256([]byte(d.Request)))
		if err := replaceFile(ds.dir, hash, deletionSuffix, d.encode()); err != nil {
			return err
		}
		delete(ds.unsaved, d)
	}
	return nil
}
