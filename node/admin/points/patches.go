package points

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math/bits"
	"slices"
	"sync"

	"weir/model/archive"
	"weir/model/fields"
)

// Heads, indexes and the table of streams grow with the state, of which a run changes little. So a large one is stored as patches.
//
// A patch to the revision before would make a chain that grows with every run. Revision n is therefore a patch to n without its lowest
// set bit, as in a Fenwick tree: reading it takes one object for each set bit, and revision 0, which is a patch to nothing.

// Patches is a document, as the patches that build it in their order.
type Patches struct {
	Objects  []Object `json:"objects"`
	Revision uint64   `json:"revision"`
}

const (
	// patchedStreamBytes and patchedTableBytes are the sizes from which patches are worth their requests.
	patchedStreamBytes = 8 << 10
	patchedTableBytes  = 32 << 10
	// patchedMark keeps release 0.3.0, which knows no patches, from taking a stream for unchanged.
	patchedMark = "+"
)

func (s *Stream) patched() bool { return len(s.IndexPatches.Objects) > 0 }

// putPatch stores the revision that follows previous. If that is empty or damaged, it begins anew.
func (d *Draft) putPatch(ctx context.Context, owner, kind string, previous Patches, text []byte) (Patches, error) {
	if len(text) > documentBytesMax {
		return Patches{}, errDocumentSize
	}
	next := Patches{Revision: previous.Revision + 1}
	next.Objects = slices.Clone(previous.Objects[:min(bits.OnesCount64(next.Revision), len(previous.Objects))])
	old, err := d.repository.assemble(ctx, next.Objects)
	if err != nil && !errors.Is(err, ErrDamaged) {
		return Patches{}, err
	}

	patch := diff(old, text)
	if outdated := len(patch) > len(text)/2 || len(old) > 2*len(text); outdated {
		next, patch = Patches{}, diff(nil, text)
	}
	packed, err := compress(patch)
	if err != nil {
		return Patches{}, err
	}
	o, err := d.put(ctx, owner, kind, packed)
	next.Objects = append(next.Objects, o)
	return next, err
}

// assemble applies patches in their order.
func (r *Repository) assemble(ctx context.Context, objects []Object) (text []byte, err error) {
	for _, o := range objects {
		packed := r.cache.get(o)
		if packed != nil {
			err = r.find(ctx, o)
		} else if packed, err = r.get(ctx, o); err == nil {
			r.cache.add(o, packed)
		}
		if err != nil {
			return nil, err
		}

		patch, err := decompress(packed)
		if err == nil {
			text, err = apply(text, patch)
		}
		if err != nil {
			return nil, r.damaged(o.Name, err)
		}
	}
	return text, nil
}

// patchCache saves a command that goes on from downloading the large patches in each run.
type patchCache struct {
	mutex   sync.Mutex
	objects map[Object][]byte
	bytes   int
}

// The cache takes objects from cachedObjectBytes on, and starts over when it would exceed cacheBytes.
const (
	cachedObjectBytes = 16 << 10
	cacheBytes        = 32 << 20
)

func (c *patchCache) get(o Object) []byte {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return c.objects[o]
}

func (c *patchCache) add(o Object, data []byte) {
	if len(data) < cachedObjectBytes || len(data) > cacheBytes {
		return
	}

	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.objects == nil || c.bytes+len(data) > cacheBytes {
		c.objects, c.bytes = map[Object][]byte{}, 0
	}
	c.objects[o] = data
	c.bytes += len(data)
}

// flat returns the form of a head that is patched. It keeps apart what would spread a small change: the time, which each consumer
// repeats, and the records of MQTT and of Weir-Once, whose base64 shifts.
func (h *Head) flat() []byte {
	rest := *h
	rest.State.Time, rest.State.MQTT, rest.State.Once = 0, nil, nil
	text := fields.AppendBytes(binary.AppendUvarint(nil, uint64(h.State.Time)), h.State.MQTT)
	return append(fields.AppendBytes(text, archive.AppendEnd(rest.append(nil))), h.State.Once...)
}

func (r *Repository) patchedHead(ctx context.Context, s *Stream) (*Head, error) {
	text, err := r.assemble(ctx, s.HeadPatches.Objects)
	if err != nil {
		return nil, err
	}

	parts := fields.NewReader(text)
	time, sessions, rest := parts.Uvarint(), parts.Bytes(), parts.Bytes()
	head, err := parseHead(archive.AppendFrames(archive.AppendFrameStart(nil), rest))
	if err != nil {
		return nil, r.damaged("the head of "+s.Name, err)
	}
	head.State.Time, head.State.MQTT = int64(time), sessions
	if parts.Len() > 0 {
		head.State.Once = parts.Rest()
	}
	return head, nil
}

// flat returns the form of an index that is patched.
func (x *index) flat() ([]byte, error) {
	segments, err := json.Marshal(x.Segments)
	return slices.Concat(x.Live, segments), err
}

func (r *Repository) patchedIndex(ctx context.Context, s *Stream) (*index, error) {
	text, err := r.assemble(ctx, s.IndexPatches.Objects)
	if err != nil {
		return nil, err
	}

	x := &index{}
	segments, err := x.live.Decode(text)
	if err == nil {
		err = json.Unmarshal(segments, &x.Segments)
	}
	if err != nil {
		return nil, r.damaged(s.indexName(), err)
	}
	return x, nil
}

// indexName returns the name of the object that completes the index.
func (s *Stream) indexName() string {
	if s.patched() {
		return s.IndexPatches.Objects[len(s.IndexPatches.Objects)-1].Name
	}
	return s.Index.Name
}

// writeTables stores the streams apart if they are many, and returns what remains for the manifest.
func (d *Draft) writeTables(ctx context.Context) (*Point, error) {
	text, err := json.Marshal(d.Streams)
	if err != nil || len(text) < patchedTableBytes {
		return &d.Point, err
	}

	if d.Previous != nil && !d.Full() {
		d.Tables = d.Previous.Tables
	}
	for i, kind := range []string{"table", "spare"} {
		if d.Tables[i], err = d.putPatch(ctx, "", kind, d.Tables[i], text); err != nil {
			return nil, err
		}
	}

	// Release 0.3.0 would take a manifest without streams at its word, and delete their objects. At one without an index it stops.
	manifest := d.Point
	manifest.Streams = []Stream{{Name: "NEEDS_A_LATER_RELEASE"}}
	return &manifest, nil
}

// readTable fills in the streams of a manifest that has them apart.
func (r *Repository) readTable(ctx context.Context, p *Point) error {
	if len(p.Tables[0].Objects) == 0 {
		return nil
	}
	p.Streams = nil

	text, err := r.assemble(ctx, p.Tables[0].Objects)
	if errors.Is(err, ErrDamaged) {
		text, err = r.assemble(ctx, p.Tables[1].Objects)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(json.Unmarshal(text, &p.Streams), p.check(p.Number)); err != nil {
		return r.damaged(manifestName(p.Number), err)
	}
	return nil
}
