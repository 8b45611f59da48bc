package points

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/node/admin/blob"
)

// A run that fails or is killed leaves its objects, and the next attempt at that point takes up those that it would write again. It finds
// them by their names: a tag of the stream, a tag of the content, random letters, and the time.

const (
	tagLetters = 10
	// settleTime is how long an object is left to another attempt, whose manifest may be on its way.
	settleTime = 10 * time.Minute
	// discardTimeout bounds the cleaning up after a run.
	discardTimeout = time.Minute
)

// tag returns letters that follow from data, and tell nothing of it without the key.
func (r *Repository) tag(data []byte) string {
	var secret []byte
	if r.key != nil {
		secret = []byte(r.key.String())
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write(data)
	return base32.StdEncoding.EncodeToString(mac.Sum(nil))[:tagLetters]
}

func (r *Repository) ownerTag(owner, kind string) string { return r.tag([]byte(owner + " " + kind)) }

// stored lists the objects of all attempts at this point.
func (d *Draft) stored(ctx context.Context) (names []string, err error) {
	err = d.repository.store.List(ctx, dirOf(d.Number), "", "", func(name string) bool {
		if _, ok := numberOf(name); ok {
			names = append(names, name)
		}
		return true
	})
	return names, err
}

// put stores an object for the stream owner.
func (d *Draft) put(ctx context.Context, owner, kind string, plain []byte) (Object, error) {
	if err := d.Err(); err != nil {
		return Object{}, err
	}
	r := d.repository
	ofOwner := dirOf(d.Number) + "/" + r.ownerTag(owner, kind)
	ofContent := ofOwner + r.tag(plain)

	for _, name := range d.takeLeftovers(ofContent) {
		data, err := r.store.Get(ctx, name)
		if err != nil || !strings.HasSuffix(name, kind) {
			continue
		}
		if found, err := r.decrypt(data); err == nil && bytes.Equal(found, plain) {
			return d.record(name, data, nil)
		}
	}

	// The stream has changed, so what else is left of it will not fit either. Attempts that are all killed must not fill the store.
	if useless := slices.DeleteFunc(d.takeLeftovers(ofOwner), d.recent); len(useless) > 0 && d.numberIsFree(ctx) {
		_ = r.store.Delete(ctx, useless...) // a writer need not be allowed to delete
	}

	data, err := r.encrypt(plain)
	if err != nil {
		return Object{}, err
	}
	written := d.began.Add(time.Since(d.started))
	name := fmt.Sprintf("%s%s.%d.%s", ofContent, rand.Text()[:tagLetters], max(written.Unix(), 0), kind)
	return d.record(name, data, r.store.Put(ctx, name, data))
}

// numberIsFree reports whether the store confirms that no point has the draft's number or a later one. Only then are the objects of that
// number leftovers: after an incomplete listing, a draft has the number of a point that was made long ago.
func (d *Draft) numberIsFree(ctx context.Context) bool {
	later, err := d.repository.manifests(ctx, d.Number-1, 1)
	return err == nil && len(later) == 0 && d.repository.absent(ctx, d.Number)
}

// record notes an object of the draft, and the outcome of its upload.
func (d *Draft) record(name string, data []byte, err error) (Object, error) {
	o := Object{Name: name, SHA256: checksum(data), Size: int64(len(data))}

	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.objects = append(d.objects, name)
	d.Written += o.Size
	d.failed = cmp.Or(d.failed, err)
	return o, d.failed
}

func (d *Draft) takeLeftovers(prefix string) (names []string) {
	d.mutex.Lock()
	defer d.mutex.Unlock()

	first, _ := slices.BinarySearch(d.leftovers, prefix)
	for _, name := range d.leftovers[first:] {
		if !strings.HasPrefix(name, prefix) {
			break
		}
		names = append(names, name)
	}
	d.leftovers = slices.Delete(d.leftovers, first, first+len(names))
	return names
}

func (d *Draft) recent(name string) bool {
	_, rest, _ := strings.Cut(name, ".")
	digits, _, _ := strings.Cut(rest, ".")
	seconds, err := strconv.ParseInt(digits, 10, 64)
	return err != nil || d.began.Sub(time.Unix(seconds, 0)) < settleTime
}

// checkUploads makes sure that no other writer has taken the draft's objects for leftovers.
func (d *Draft) checkUploads(ctx context.Context) error {
	if len(d.objects) == 0 {
		return nil
	}
	names, err := d.stored(ctx)
	if err != nil {
		return err
	}

	d.littered = d.littered || len(names) > len(d.objects)
	for _, name := range d.objects {
		if _, found := slices.BinarySearch(names, name); !found {
			return fmt.Errorf("%s/%s has disappeared: the store loses objects, or %w", d.repository, name, ErrSecondWriter)
		}
	}
	return nil
}

// Discard ends a draft. Once its number is taken, it deletes what attempts have written in vain. Until then that stays for the next
// attempt, unless the store is full. Collect finds what it fails to delete.
func (d *Draft) Discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()

	r := d.repository
	switch {
	case d.committed && d.littered, errors.Is(d.failed, ErrSecondWriter):
		if needed, err := r.needed(ctx, d.Number); err == nil {
			_ = r.sweep(ctx, dirOf(d.Number), d.Number, d.Number, needed)
		}
	case errors.Is(d.failed, blob.ErrFull):
		names, _ := d.stored(ctx)
		if d.numberIsFree(ctx) {
			_ = r.store.Delete(ctx, names...)
		}
	}
}
