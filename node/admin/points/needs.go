package points

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"weir/node/admin/blob"
)

// An object is garbage only if documents that were read in full prove it. A gateway may answer "not found" for an object that exists, and
// `weir restore --partial` finds the segments of an index that is corrupt. So an index that cannot be read protects every segment that it
// might list.

// needs are the objects that the remaining points refer to, or may refer to.
type needs struct {
	objects map[string]bool
	// indexes has the names of those that were read.
	indexes map[string]bool
	// unread has the streams with an index that cannot be read, by the tag of their segments.
	unread map[string]*unreadStream
}

// unreadStream is a stream whose segments are not known.
type unreadStream struct {
	name  string
	cause error
	// from is the first point whose segments of the stream all have to stay.
	from uint64
}

// has reports whether an object, which was written for the point number, has to stay.
func (n *needs) has(name string, number uint64) bool {
	if n.objects[name] {
		return true
	}
	if len(n.unread) == 0 || !strings.HasSuffix(name, ".segment") {
		return false
	}

	// The names that release 0.3.0 wrote have neither a time nor a tag, so such a segment may be of any stream.
	base := path.Base(name)
	if untagged := strings.Count(base, ".") == 1; untagged {
		return true
	}
	stream := n.unread[base[:tagLetters]]
	return stream != nil && number >= stream.from
}

// explain returns an entry for each stream whose segments stay because they are not known.
func (n *needs) explain() (kept []Kept) {
	for _, s := range n.unread {
		text := fmt.Sprintf("the old messages of %s, because an index that may refer to them cannot be read: %v", s.name, s.cause)
		kept = append(kept, Kept{Text: text, Stream: s.name})
	}
	slices.SortFunc(kept, func(a, b Kept) int { return strings.Compare(a.Stream, b.Stream) })
	return kept
}

// needed returns the objects up to a point that it or a later one needs. It fails if that point's list of streams cannot be read.
//
// A point never takes up an object that the one before has dropped, so the first answers for all later ones. A second is asked in case
// the first is a manifest that arrived after its number had expired.
func (r *Repository) needed(ctx context.Context, from uint64) (*needs, error) {
	n := &needs{objects: map[string]bool{}, indexes: map[string]bool{}, unread: map[string]*unreadStream{}}
	if err := r.mark(ctx, n, from); err != nil {
		return nil, err
	}

	later, err := r.manifests(ctx, from, allNames)
	if err != nil {
		return nil, err
	}
	for _, number := range later {
		if err := r.mark(ctx, n, number); !errors.Is(err, ErrDamaged) {
			return n, err
		}
	}
	return n, nil
}

// mark adds the objects of a point to n.
func (r *Repository) mark(ctx context.Context, n *needs, number uint64) error {
	p, err := r.Point(ctx, number)
	if errors.Is(err, blob.ErrNotFound) {
		return r.missing(manifestName(number))
	}
	if err != nil {
		return err
	}
	for _, o := range slices.Concat(p.Tables[0].Objects, p.Tables[1].Objects) {
		n.objects[o.Name] = true
	}

	for i := range p.Streams {
		s := &p.Streams[i]
		for _, o := range slices.Concat([]Object{s.Head, s.Index}, s.HeadPatches.Objects, s.IndexPatches.Objects) {
			n.objects[o.Name] = true
		}

		err := r.markSegments(ctx, n, s)
		if errors.Is(err, ErrDamaged) {
			n.unread[r.ownerTag(s.Name, "segment")] = &unreadStream{name: s.Name, cause: err}
		} else if err != nil {
			return err
		}
	}
	return nil
}

// markSegments adds the segments in the index of a stream to n.
func (r *Repository) markSegments(ctx context.Context, n *needs, s *Stream) error {
	if n.indexes[s.indexName()] {
		return nil
	}
	x, err := r.index(ctx, s)
	if err != nil {
		return err
	}

	n.indexes[s.indexName()] = true
	for _, part := range x.Segments {
		n.objects[part.Name] = true
	}
	return nil
}

// narrow lets the point before the remaining ones answer for the streams whose index cannot be read: what it has dropped, no later point
// needs. Otherwise a corrupt index of the largest stream would keep a full store full. Whatever narrow cannot read stays protected.
func (r *Repository) narrow(ctx context.Context, n *needs, earlier uint64) {
	if len(n.unread) == 0 {
		return
	}
	p, err := r.Point(ctx, earlier)
	if err != nil {
		return
	}

	for _, stream := range n.unread {
		if s := p.Stream(stream.name); s == nil || r.markSegments(ctx, n, s) == nil {
			stream.from = earlier
		}
	}
}
