package stream

import (
	"weir/model/command"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/source"
)

// Lineage names the incarnations whose messages a stream has.
type Lineage = source.Lineage

// Unnamed stands in a Lineage for ancestors that are not known.
const Unnamed = source.Unnamed

// ParseLineage returns the lineage in untrusted text, or "".
func ParseLineage(text string) Lineage { return source.ParseLineage(text) }

// Departure is an external mirror or source that has ended, and may have left its consumer or copied jobs at the origin.
type Departure = source.Departure

// origins is what a stream records of other streams under rules.OriginsRecorded. No command's outcome depends on it.
type origins struct {
	// archived is the lineage of the archive that the stream was restored from, and mirrored that of the origin of a mirror.
	archived, mirrored Lineage
	departures         source.Departures
}

// ArchivedLineage returns the lineage of the archive that the stream was restored from, or "".
func (m *Machine) ArchivedLineage() Lineage { return m.origins.archived }

// FollowedLineage returns the lineage of what the source with an index name copies or, for "", the mirror. It is "" if that is not known.
func (m *Machine) FollowedLineage(source string) Lineage {
	if source == "" {
		return m.origins.mirrored
	}
	return m.sources.Lineage([]byte(source))
}

// Departures returns those that their origins have not confirmed. The slice is valid until the next entry.
func (m *Machine) Departures() []Departure { return m.origins.departures }

// SourceSpans returns all that a source has taken.
func (m *Machine) SourceSpans(name string) []SourceSpan { return m.sources.Spans([]byte(name)) }

// putLineage applies a PutLineage command.
func (m *Machine) putLineage(c command.PutLineageArgs) {
	lineage := ParseLineage(c.Lineage)
	position, known := m.sources.Get([]byte(c.Source))
	switch {
	case !m.Version().Has(rules.OriginsRecorded):
	case c.Archived && m.config.Restoring():
		m.origins.archived = lineage.Through(m.index.Last()) // a tool may have cut off the end of the archive
	case c.Archived:
	case c.Source == "" && c.Incarnation == m.mirror.Incarnation:
		m.origins.mirrored = lineage
	case known && c.Incarnation == position.Incarnation:
		m.sources.SetLineage([]byte(c.Source), lineage)
	}
	m.entry.Result()
}

// noteDepartures records the external origins that have to hear of the update from the configuration old.
func (m *Machine) noteDepartures(old *jsapi.StreamConfig) {
	switch {
	case !m.Version().Has(rules.OriginsRecorded):
	case old.Restoring() && m.config.Mirror == nil: // the stream that was backed up may have ended before its last acknowledgements
		m.origins.departures.Add(source.Links(m.config), nil, m.configVersion)
	default:
		m.origins.departures.Add(source.Links(old), source.Links(m.config), m.configVersion)
	}
}

// confirmDeparture applies a ConfirmDeparture command.
func (m *Machine) confirmDeparture(c command.ConfirmDepartureArgs) {
	m.origins.departures.Confirm(c.API, c.Stream, c.Version)
	m.entry.Result()
}

// digest folds the origins into the hash h. The zero value leaves it as it is.
func (o *origins) digest(h uint64) uint64 {
	if o.archived != "" || o.mirrored != "" {
		h = digest.Mix(h, digest.Mix(digest.Text(string(o.archived)), digest.Text(string(o.mirrored))))
	}
	return o.departures.Digest(h)
}

func (o *origins) append(dst []byte) []byte {
	dst = fields.AppendText(dst, string(o.archived))
	dst = fields.AppendText(dst, string(o.mirrored))
	return o.departures.Append(dst)
}

func readOrigins(r *fields.Reader) origins {
	return origins{archived: Lineage(r.Bytes()), mirrored: Lineage(r.Bytes()), departures: source.ReadDepartures(r)}
}
