package points

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/model/seqset"
	"weir/node/admin/blob"
)

// Point is the manifest of one run.
type Point struct {
	Number uint64 `json:"number"`
	// Oldest is a number below which no point remains.
	Oldest uint64 `json:"oldest"`
	// Time is when the run ended, by its own clock. The point holds nothing that happened later.
	Time time.Time `json:"time"`
	// ClockSteps are the points up to this one that are dated before their predecessors. Between them, times ascend.
	ClockSteps []uint64 `json:"clock_steps,omitempty"`
	// LastFull is the newest point that was told to share nothing with earlier ones.
	LastFull uint64 `json:"last_full,omitempty"`
	Origin   Origin `json:"origin,omitzero"`
	// Account is empty if the writer does not know it.
	Account string   `json:"account,omitempty"`
	Streams []Stream `json:"streams"`
	// Problems say, a line each, what the point lacks. Each begins with the name of a stream and ": ".
	Problems []string `json:"problems,omitempty"`
	// Apart, if set, says why the streams are not of one moment. Writers before cluster version 17 had no common moment, and never set it.
	Apart string `json:"apart,omitempty"`
	// Written is the size of the objects that the run has added, without this manifest.
	Written int64 `json:"written"`
	// Tables hold the Streams if those are many. Each has them all, so that no single object can cost all streams of many points.
	Tables [2]Patches `json:"tables,omitzero"`
}

// Origin describes the servers that a point was taken from.
type Origin struct {
	// First is the first point of this origin, or 0 if there was no other. Collect leaves earlier points alone.
	First uint64 `json:"first,omitempty"`
	// Servers are the ids of those that the latest runs were connected to, and Addresses where the last one knew them to be.
	Servers   []string `json:"servers,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
}

// Stream returns the stream of that name, or nil. p may be nil.
func (p *Point) Stream(name string) *Stream {
	for i := 0; p != nil && i < len(p.Streams); i++ {
		if p.Streams[i].Name == name {
			return &p.Streams[i]
		}
	}
	return nil
}

// Failed reports whether the run of a point could not read a stream. p may be nil.
func (p *Point) Failed(name string) bool {
	return p != nil && slices.ContainsFunc(p.Problems, func(problem string) bool { return strings.HasPrefix(problem, name+": ") })
}

// Stream is one stream at one moment.
type Stream struct {
	Name string `json:"name"`
	// Config is the configuration as the server wrote it.
	Config    json.RawMessage `json:"config"`
	Messages  uint64          `json:"messages"`
	Bytes     uint64          `json:"bytes"`
	Consumers int             `json:"consumers"`
	// Head is an archive with the state and the consumers, and without messages.
	Head Object `json:"head,omitzero"`
	// Index lists the live sequences and the segments.
	Index Object `json:"index,omitzero"`
	// HeadPatches and IndexPatches take the place of both if one is large.
	HeadPatches  Patches `json:"head_patches,omitzero"`
	IndexPatches Patches `json:"index_patches,omitzero"`
	// rebuilt, if set, takes the place of a lost index.
	rebuilt *index

	// The other fields only serve the next run, which by them recognizes an idle stream without reading an object.

	// Base is the server's description of the messages, by which it confirms them later.
	Base []byte `json:"base,omitempty"`
	// Below, unless it is 0, is the sequence from which on messages were left out although Base describes them.
	Below uint64 `json:"below,omitempty"`
	// Created is when the stream was created, in Unix nanoseconds, or 0.
	Created int64 `json:"created,omitempty"`
	// HeadSum and LiveSum are the checksums of the head without its time, and of the live sequences. With patches they end
	// in patchedMark.
	HeadSum string `json:"head_sum"`
	LiveSum string `json:"live_sum"`
	// DeadSince is the earliest of that of the segments.
	DeadSince time.Time `json:"dead_since,omitzero"`
}

// Object refers to an object. The checksum is that of the stored bytes.
type Object struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"`
	// Size is 0 if it is not known.
	Size int64 `json:"size,omitempty"`
}

// index says where the messages of a stream are.
type index struct {
	Live     []byte    `json:"live"`
	Segments []segment `json:"segments"`

	live seqset.Set
}

// segment is an archive of messages. It provides those from First to Last that are live, and may hold others.
type segment struct {
	Object
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
	// Messages and Bytes count all that it holds, uncompressed.
	Messages uint64 `json:"messages"`
	Bytes    int    `json:"bytes"`
	// DeadSince is when a run first found that not all its messages are live.
	DeadSince time.Time `json:"dead_since,omitzero"`
}

func manifestName(number uint64) string { return fmt.Sprintf("%s/%012d.json.gz", pointsDir, number) }

func dirOf(number uint64) string { return fmt.Sprintf("%s/%012d", dataDir, number) }

// newName returns a name that no other attempt uses.
func newName(number uint64, kind string) string {
	return dirOf(number) + "/" + rand.Text() + "." + kind
}

var ownName = regexp.MustCompile(`^(?:points/(\d{12})\.json\.gz|data/(\d{12})/[A-Z2-7]{26,})[.\w]*$`)

// numberOf returns the point for which an object was written. ok is false for a name that this package does not make.
func numberOf(name string) (number uint64, ok bool) {
	match := ownName.FindStringSubmatch(name)
	if match == nil {
		return 0, false
	}
	number, err := strconv.ParseUint(match[1]+match[2], 10, 64)
	return number, err == nil
}

// documentBytesMax bounds the JSON of a manifest or an index.
const documentBytesMax = 1 << 30

var errDocumentSize = fmt.Errorf("a manifest or index has more than %d bytes", documentBytesMax)

func encode(document any) ([]byte, error) {
	text, err := json.Marshal(document)
	if err != nil {
		return nil, err
	}
	return compress(text)
}

func compress(text []byte) ([]byte, error) {
	if len(text) > documentBytesMax {
		return nil, errDocumentSize
	}

	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write(text)
	err = errors.Join(err, w.Close())
	return packed.Bytes(), err
}

func decompress(packed []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}

	text, err := io.ReadAll(io.LimitReader(r, documentBytesMax+1))
	if len(text) > documentBytesMax {
		return nil, errDocumentSize
	}
	return text, err
}

func decode(packed []byte, document any) error {
	text, err := decompress(packed)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, document)
}

// Point reads one of the Numbers.
func (r *Repository) Point(ctx context.Context, number uint64) (*Point, error) {
	p, err := r.Manifest(ctx, number)
	if err == nil {
		err = r.readTable(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

// Manifest is Point without the requests for the Streams, for callers that do not look at them.
func (r *Repository) Manifest(ctx context.Context, number uint64) (*Point, error) {
	p, err := r.readManifest(ctx, number)
	// Writers and collections pass over a manifest that is corrupt or missing, which one wrong answer must not make them do.
	if errors.Is(err, ErrDamaged) || errors.Is(err, blob.ErrNotFound) {
		return r.readManifest(ctx, number)
	}
	return p, err
}

func (r *Repository) readManifest(ctx context.Context, number uint64) (*Point, error) {
	data, err := r.store.Get(ctx, manifestName(number))
	if err != nil {
		return nil, err
	}

	p := &Point{}
	if data, err = r.decrypt(data); err == nil {
		err = decode(data, p)
	}
	if err == nil {
		err = p.check(number)
	}
	if err != nil {
		return nil, r.damaged(manifestName(number), err)
	}
	return p, nil
}

func (p *Point) check(number uint64) error {
	if p.Number != number || p.Oldest > number {
		return fmt.Errorf("it describes the points %d to %d", p.Oldest, p.Number)
	}

	for i := range p.Streams {
		// An export makes a directory of the name, and a restore a subject.
		if name := p.Streams[i].Name; name == "" || strings.ContainsAny(name, " \t\r\n.*>/\\") {
			return fmt.Errorf("%q names no stream", name)
		}
	}
	return nil
}

const allNames = math.MaxInt

// manifests returns the numbers of the stored manifests above a number, ascending, and at most limit of them.
func (r *Repository) manifests(ctx context.Context, above uint64, limit int) (numbers []uint64, err error) {
	err = r.store.List(ctx, pointsDir, manifestName(above), "", func(name string) bool {
		if number, ok := numberOf(name); ok && name == manifestName(number) {
			numbers = append(numbers, number)
		}
		return len(numbers) < limit
	})
	return numbers, err
}

// absent reports whether the store says that it lacks a manifest. It confirms a listing, which may be incomplete.
func (r *Repository) absent(ctx context.Context, number uint64) bool {
	_, err := r.store.Size(ctx, manifestName(number))
	return errors.Is(err, blob.ErrNotFound)
}

// chain returns the numbers of all stored manifests, and the newest manifest that is not damaged. Both are nil if there are none.
func (r *Repository) chain(ctx context.Context) (numbers []uint64, newest *Point, err error) {
	if numbers, err = r.manifests(ctx, 0, allNames); err != nil {
		return nil, nil, err
	}

	newest, err = r.last(ctx, numbers)
	return numbers, newest, err
}

// ClockSteps returns those of the last point among numbers that is not damaged.
func (r *Repository) ClockSteps(ctx context.Context, numbers []uint64) ([]uint64, error) {
	newest, err := r.last(ctx, numbers)
	if newest == nil {
		return nil, err
	}
	return newest.ClockSteps, nil
}

func (r *Repository) last(ctx context.Context, numbers []uint64) (newest *Point, err error) {
	for _, number := range slices.Backward(numbers) {
		if newest, err = r.Manifest(ctx, number); !errors.Is(err, ErrDamaged) {
			break
		}
	}
	return newest, err
}

// Numbers lists the points, oldest first.
func (r *Repository) Numbers(ctx context.Context) ([]uint64, error) {
	numbers, newest, err := r.chain(ctx)
	if err != nil {
		return nil, err
	}

	// Earlier manifests stem from a write that arrived very late, or release 0.3.0 was about to delete them.
	return slices.DeleteFunc(numbers, func(n uint64) bool { return n < newest.Oldest }), nil
}

func (r *Repository) index(ctx context.Context, s *Stream) (*index, error) {
	if s.rebuilt != nil {
		return s.rebuilt, nil
	}
	if s.patched() {
		return r.patchedIndex(ctx, s)
	}
	data, err := r.get(ctx, s.Index)
	if err != nil {
		return nil, err
	}

	x := &index{}
	if err = decode(data, x); err == nil {
		_, err = x.live.Decode(x.Live)
	}
	if err != nil {
		return nil, r.damaged(s.Index.Name, err)
	}
	return x, nil
}
