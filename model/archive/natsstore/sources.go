package natsstore

import (
	"bytes"
	"strings"

	"weir/model/archive"
	"weir/model/fields"
	"weir/model/header"
	"weir/model/jsapi"
)

// Positions derives from the messages of a stream how far it has copied its sources. It knows every form of Nats-Stream-Source:
//
//	ORIGIN SEQUENCE                           2.9, for all sources with that origin
//	ORIGIN SEQUENCE FILTER TRANSFORM          2.10 and 2.11; the transform can contain spaces
//	ORIGIN SEQUENCE FILTER TRANSFORM SUBJECT  later, and Weir; more can follow
type Positions struct {
	newest  map[string]*Position // by the index names of the sources, and by their origins
	longest int                  // of these names
	name    []byte               // scratch space
}

// Position is the position in one source.
type Position struct {
	// Seq is the last sequence that was copied.
	Seq uint64
	// OldForm is set if it comes from a field that header.ParseSource does not understand.
	OldForm bool
	// before is the first sequence of the stream that it does not cover, or 0 if there is no position.
	before uint64
}

// NewPositions returns the Positions of a stream without messages.
func NewPositions(sources []*jsapi.StreamSource) *Positions {
	p := &Positions{newest: map[string]*Position{}}
	for _, source := range sources {
		name := source.IndexName()
		origin, _, _ := strings.Cut(name, " ")
		p.newest[name], p.newest[origin] = new(Position), new(Position)
		p.longest = max(p.longest, len(name))
	}
	return p
}

// Note takes account of a message.
func (p *Positions) Note(m *archive.Message) {
	if len(p.newest) == 0 {
		return
	}
	space := []byte(" ")
	origin, rest, _ := bytes.Cut(header.Get(m.Header, header.StreamSource), space)
	digits, rest, _ := bytes.Cut(rest, space)
	position := Position{Seq: header.ParseSequence(digits), OldForm: true, before: m.Seq + 1}
	if len(digits) == 0 || p.newest[string(origin)] == nil {
		return
	}
	if len(rest) == 0 {
		p.set(origin, position)
		return
	}

	// The name ends at the first space at which it is that of a source.
	p.name = append(append(p.name[:0], origin...), ' ')
	spaces := 0
	for _, c := range rest {
		switch {
		case len(p.name) > p.longest, spaces > nameSpaces:
			return
		case c == header.SourceSpace[0]:
			c = ' '
		case c == ' ':
			spaces++
			if p.set(p.name, Position{Seq: position.Seq, OldForm: spaces != 2, before: position.before}) {
				return
			}
		}
		p.name = append(p.name, c)
	}
	p.set(p.name, position)
}

// nameSpaces is the number of spaces at which Note looks for the end of a name. Each costs the length of the name.
const nameSpaces = 256

// set records a position unless a newer one is known, and reports whether the stream has such a source.
func (p *Positions) set(name []byte, position Position) bool {
	known := p.newest[string(name)]
	if known != nil && position.before > known.before && position.Seq&seqFlags == 0 {
		*known = position
	}
	return known != nil
}

// Get returns the position in one of the sources that NewPositions was given, if there is one.
func (p *Positions) Get(source *jsapi.StreamSource) (Position, bool) {
	name := source.IndexName()
	origin, _, _ := strings.Cut(name, " ")

	position := p.newest[name]
	if shared := p.newest[origin]; shared.before > position.before {
		position = shared
	}
	return *position, position.before > 0
}

// parse takes account of sources.db, in which nats-server keeps the positions since 2.15.
func (p *Positions) parse(data []byte) error {
	r := fields.NewReader(data)
	if r.Byte() != 1 {
		return errFormat
	}

	count, before := r.Fixed64(), r.Fixed64()
	for ; count > 0 && !r.Failed(); count-- {
		name, seq := r.Bytes(), r.Uvarint()
		r.Bytes() // the identity of the origin
		if !r.Failed() && seq > 0 {
			p.set(name, Position{Seq: seq, before: before})
		}
	}
	if r.Failed() {
		return errFormat
	}
	return nil
}
