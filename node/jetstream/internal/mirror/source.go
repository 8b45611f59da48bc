package mirror

import (
	"math"
	"strconv"
	"strings"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
	"weir/model/subject"
	"weir/spec/assert"
	"weir/spec/ident"
)

func newFollower(group ident.Group, source string) *follower {
	_, selection, _ := strings.Cut(source, " ")
	filter, transform, _ := strings.Cut(selection, " ")
	return &follower{
		group: group, source: source, responseBytes: firstResponseBytes,
		selection: filter + " " + strings.ReplaceAll(transform, " ", header.SourceSpace),
	}
}

// transforms compiles the subject transforms of a source on first use. A mirror renames messages when they are applied instead.
func (f *follower) transforms() []*subject.Mapping {
	if f.mappings != nil || f.source == "" {
		return f.mappings
	}
	f.mappings = []*subject.Mapping{}
	for _, t := range f.config.SubjectTransforms {
		mapping, err := subject.NewMapping(t.Source, t.Destination)
		assert.True(err == nil, "subject transforms of a source are valid", uint64(f.group))
		if mapping != nil {
			f.mappings = append(f.mappings, mapping)
		}
	}
	return f.mappings
}

// copied returns the stream's position in this origin.
func (f *follower) copied(into *stream.Machine) stream.Copied {
	if f.source == "" {
		return into.Copied()
	}
	return into.Sourced(f.source)
}

// copiedAt returns when the origin stored the last message that a stream has copied, or 0 if that is not known.
func (f *follower) copiedAt(into *stream.Machine) int64 {
	switch {
	case !into.Version().Has(rules.RestoreChecksOrigins):
		return 0
	case f.source != "" && f.copied(into).Through > 0:
		return into.SourceTime(f.source)
	case f.source != "":
		return 0
	}
	state := into.State()
	if state.Msgs == 0 && into.Copied().Incarnation != 0 && !f.diverged {
		return 0 // a purge may have moved it over messages that it is not to have
	}
	return int64(state.LastTime) // a mirror keeps the timestamps
}

// followCommand returns the command that switches from the incarnation previous to that of a response. See command.FollowArgs.
func (f *follower) followCommand(r *response, previous uint64, continues bool) command.Command {
	if f.source == "" {
		return command.FollowArgs{Incarnation: r.incarnation, Previous: previous, After: r.through, Continues: continues}.Command()
	}
	return command.FollowSourceArgs{Source: f.source, Incarnation: r.incarnation, Previous: previous, After: r.through, Shared: r.shared}.Command()
}

// copyKind returns the kind of command that copies a message.
func (f *follower) copyKind() command.Kind {
	if f.source == "" {
		return command.Copy
	}
	return command.CopySource
}

// failure is the error that info shows.
func (f *follower) failure(reason string) *jsapi.Error {
	switch {
	case f.source == "" && reason == reasonAckPolicy:
		return jsapi.CodeMirrorConsumerRequiresAckFC.Err()
	case f.source == "":
		return jsapi.CodeMirrorConsumerSetupFailed.With(reason)
	case reason == reasonAckPolicy:
		return jsapi.CodeSourceConsumerRequiresAckFC.Err()
	}
	return jsapi.CodeSourceConsumerSetupFailed.With(reason)
}

// convertSourced converts an origin's message for the sourcing stream. It applies the subject transforms and adds the Nats-Stream-Source header
// (stream, sequence, filter, transform, subject, identity), unless the headers would become too large.
// The command is valid until the next call.
func (f *follower) convertSourced(m *command.Command) {
	name, _, _ := strings.Cut(f.source, " ")
	m.Header = header.Delete(m.Header, header.StreamSource)
	b := append(f.scratch[:0], f.source...)
	b = append(append(header.AppendOpen(b, m.Header), header.StreamSource+": "...), name...)
	b = strconv.AppendUint(append(b, ' '), m.Origin.Seq, 10)
	b = append(append(b, ' '), f.selection...)
	b = append(append(b, ' '), m.Subject...)
	b = append(append(b, ' '), f.identity...)
	f.scratch = header.AppendEnd(append(b, "\r\n"...))
	m.Kind, m.Origin.Source = command.CopySource, f.scratch[:len(f.source)]
	if hdr := f.scratch[len(f.source):]; len(hdr) <= math.MaxUint16 {
		m.Header = hdr
	}
	for _, mapping := range f.transforms() {
		if to, applies := mapping.Append(nil, m.Subject, uint32(m.Origin.Seq)*0x9e3779b1); applies {
			m.Subject = to
			return
		}
	}
}
