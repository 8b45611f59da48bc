package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"weir/model/archive"
	"weir/model/archive/natsstore"
	"weir/model/archive/upload"
	"weir/model/header"
	"weir/model/jsapi"
)

// nats-server ignores the positions in an archive. It goes on in each source after the newest Nats-Stream-Source that it holds, and starts
// over if that names another identity than the origin has, which a restore renews. All that happens seconds after the restore, or when a
// leaf node connects, so no comparison would see it. The import therefore removes the identities, and works out where each source resumes.

// isNATSServer reports whether the server knows nothing of staged restores. stream is one that the user may restore.
func (a api) isNATSServer(ctx context.Context, stream string) (bool, error) {
	_, err := a.stage(ctx, stream, jsapi.StageRequest{Action: jsapi.StageList})
	busy := refused(err, jsapi.CodeClusterNotAvail) || refused(err, jsapi.CodeStreamTooManyRequests)
	if refusal, ok := errors.AsType[*upload.Refusal](err); ok && !busy {
		heldBack := strings.Contains(refusal.Cause.Description, "weir import")
		return !heldBack, nil
	}
	return false, err
}

// withoutIdentity returns a header whose Nats-Stream-Source does not name the identity of the origin. It does not change its argument.
func withoutIdentity(hdr []byte) []byte {
	const identityAt = 5
	value := header.Get(hdr, header.StreamSource)
	words := bytes.SplitN(value, []byte(" "), identityAt+1)
	if len(words) <= identityAt {
		return hdr
	}
	return bytes.Replace(hdr, value, value[:len(value)-len(words[identityAt])-1], 1)
}

// dropServerMetadata removes from the configuration to restore what a server adds only to its answers. nats-server would store that, and
// then refuse each application that creates its stream again.
func (info *streamInfo) dropServerMetadata() {
	if len(info.Config.Metadata) == 0 {
		return
	}
	stored := maps.Clone(info.Config.Metadata)
	delete(stored, jsapi.MetadataServerVersion)
	delete(stored, jsapi.MetadataServerLevel)
	info.rawConfig["metadata"] = jsapi.AppendJSON(nil, stored)
}

// pinStarts has the sources of an emptied stream start behind their positions, since no header is left to tell nats-server.
func (m *migration) pinStarts(ctx context.Context, info *streamInfo) {
	if info.State.Msgs > 0 {
		return
	}

	positions := info.positions()
	for _, source := range info.Config.Sources {
		if at := positions[source.IndexName()]; at != nil && at.Seq > 0 && source.Consumer == nil && !m.source.staysEmpty(ctx, source) {
			source.OptStartSeq, source.OptStartTime = max(source.OptStartSeq, at.Seq+1), nil
			info.rawConfig["sources"] = jsapi.AppendJSON(nil, info.Config.Sources)
			m.say("its source %s gets opt_start_seq %d, or nats-server would not go on there; keep that until it has copied a message", source.Name, source.OptStartSeq)
		}
	}
}

// staysEmpty reports whether the origin of a source has no message until clients return. Such a source needs no start, which would make
// the configuration differ from the one with which applications create the stream.
func (a api) staysEmpty(ctx context.Context, source *jsapi.StreamSource) bool {
	if source.External != nil {
		return false
	}
	origin, err := a.info(ctx, source.Name)
	return err == nil && origin.State.Msgs == 0 && len(origin.Config.Copied()) == 0
}

// copyBack is copyMessages for a stream with sources that goes to nats-server. It adds to sent what that will copy twice or skip.
func (m *migration) copyBack(ctx context.Context, info *streamInfo, from *contents, to *restore, sent *manifest) error {
	held := natsstore.NewPositions(info.Config.Sources)
	rewritten := *from
	rewritten.next = func(ctx context.Context) (*archive.Message, error) {
		message, err := from.next(ctx)
		if message != nil {
			message.Header = withoutIdentity(message.Header)
			held.Note(message)
		}
		return message, err
	}
	if err := m.copyMessages(ctx, &rewritten, to); err != nil {
		return err
	}

	const remedy = "let it catch up and copy one more message from there, or have all its messages consumed, and copy it anew"
	sent.predicted = true
	reported := info.positions()
	for _, source := range info.Config.Sources {
		name := source.IndexName()
		position, known := held.Get(source)
		resumes := max(position.Seq+1, source.OptStartSeq)
		byTime := !known && source.OptStartSeq == 0 && (from.state.FirstSeq > 1 || source.OptStartTime != nil)
		removedAny := from.state.Msgs < from.state.LastSeq

		switch {
		case source.Consumer != nil: // that has the position
		case byTime && from.state.Msgs > 0 && reported[name] != nil && reported[name].Lag > 0:
			sent.problems = append(sent.problems, fmt.Sprintf("nats-server skips up to %d messages of %s; %s", reported[name].Lag, source.Name, remedy))
		case !byTime && removedAny && resumes <= sent.positions[name]:
			asking, cancel := context.WithTimeout(ctx, originTimeout)
			shown, err := m.source.offers(asking, source, resumes, func(message *archive.Message) bool { return message.Seq <= sent.positions[name] })
			cancel()

			repeat := fmt.Sprintf("nats-server copies the sequences %d to %d of %s a second time", resumes, sent.positions[name], source.Name)
			if shown {
				sent.problems = append(sent.problems, repeat+"; "+remedy)
			}
			if err != nil {
				sent.predicted = false // the comparison has to judge
				m.say("WARNING: %s, if that still holds them; %s", repeat, remedy)
			}
		}
	}
	return nil
}
