package migrate

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
)

// sourceSilence is how long a source of nats-server may be without a heartbeat before its lag says nothing. It gets one a second.
const sourceSilence = 3 * time.Second

// originTimeout bounds a request to the origin of a source. An external one need not answer any but those of the source itself.
const originTimeout = 3 * time.Second

// ofOrigin returns the API that has the origin of a source.
func (a api) ofOrigin(source *jsapi.StreamSource) api {
	if source.External != nil {
		a.prefix = strings.TrimSuffix(source.External.APIPrefix, ".")
	}
	return a
}

// addPositions adds the positions in sources to an archive of nats-server. Without them, a stream copies again whatever it no longer holds.
// info is from just before the backup. It returns a problem for each source that will start over.
func (m *migration) addPositions(ctx context.Context, state *archive.State, info *streamInfo) (problems []string) {
	if info.sendsArchive() && state.SourceSeqs != nil { // Weir has written them
		return nil
	}
	if state.SourceSeqs == nil {
		state.SourceSeqs = map[string]uint64{}
	}

	reported := info.positions()
	removedAny := info.State.Msgs+max(info.Config.FirstSeq, 1) <= info.State.LastSeq
	onlyWriter := len(info.Config.Sources) == 1 && len(info.Config.Subjects) == 0
	for _, source := range info.Config.Sources {
		name := source.IndexName()
		at := reported[name]
		if at == nil {
			continue
		}

		// 2.15 reports 0 for a source that has brought nothing, but also for one whose position a kill has cost it.
		seq := at.Seq
		if !info.sendsArchive() || seq == 0 && removedAny {
			seq = m.inferPosition(ctx, info, source, at)
		}
		if seq > 0 {
			state.SourceSeqs[name] = max(state.SourceSeqs[name], seq)
			continue
		}

		switch {
		case !removedAny, source.Consumer != nil, info.sendsArchive() && !onlyWriter:
		case info.State.Msgs == 0 && state.SourceSeqs[name] == 0 && m.source.mayOffer(ctx, source, 1, math.MaxUint64):
			problems = append(problems, fmt.Sprintf("it copies again all that %s still holds, since nothing tells its position there; "+
				"stop its consumers, let it copy one more message, and copy it anew", source.Name))
		default:
			m.say("goes on in its source %s after the last message that it holds from there; later ones that it has removed may come again", source.Name)
		}
	}

	if len(info.Config.Sources) > 0 && state.LastSeq > info.State.LastSeq {
		state.Overtaking = state.LastSeq - info.State.LastSeq
		m.say("got %d messages while its backup began; those of them that were gone again by then are copied anew from their sources", state.Overtaking)
	}
	return problems
}

// inferPosition returns the position in a source that the server does not report, or 0 to leave it to the headers of the messages.
func (m *migration) inferPosition(ctx context.Context, info *streamInfo, source *jsapi.StreamSource, at *jsapi.StreamSourceInfo) uint64 {
	if upToDate := at.Lag == 0 && at.Error == nil && at.Active >= 0 && at.Active < sourceSilence; !upToDate {
		return 0
	}

	// The lag says nothing about what the origin has got after it was reported.
	reportedAt := info.TimeStamp
	if source.External != nil {
		if info.State.Msgs == info.State.LastSeq { // the headers are exact
			return 0
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, originTimeout)
		defer cancel()
		// Nor about what is still on the link.
		reportedAt = max(info.TimeStamp-jsapi.Time(sourceSilence), info.State.LastTime, 1)
	}

	origin, err := m.source.ofOrigin(source).info(ctx, source.Name)
	if err != nil || reportedAt != 0 && origin.State.LastTime >= reportedAt {
		return 0
	}
	return origin.State.LastSeq
}
