package importer

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"weir/model/archive"
	"weir/model/archive/natsstore"
	"weir/model/jsapi"
)

// sourceSilence is how long a source of nats-server may be without a heartbeat before its lag says nothing. It gets one a second.
const sourceSilence = 3 * time.Second

// originTimeout bounds all requests to the external origins of one stream, which need not answer any but those of the source itself.
// A restore may be waiting meanwhile, and the target gives that up after five seconds.
const originTimeout = 2 * time.Second

// askOrigins calls ask for all sources at once.
func askOrigins(ctx context.Context, sources []*jsapi.StreamSource, ask func(ctx context.Context, i int, source *jsapi.StreamSource)) {
	brief, cancel := context.WithTimeout(ctx, originTimeout)
	defer cancel()

	var running sync.WaitGroup
	for i, source := range sources {
		ctx := ctx
		if source.External != nil {
			ctx = brief
		}
		running.Go(func() { ask(ctx, i, source) })
	}
	running.Wait()
}

// ofOrigin returns the API that has the origin of a source.
func (a api) ofOrigin(source *jsapi.StreamSource) api {
	if source.External != nil {
		a.prefix = strings.TrimSuffix(source.External.APIPrefix, ".")
	}
	return a
}

// addPositions adds the positions in sources to an archive of nats-server. Without them, a stream copies again whatever it no longer holds.
// info is from just before the backup. It returns a problem for each source whose origin shows that it will start over.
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

	seqs, repeats := make([]uint64, len(info.Config.Sources)), make([]bool, len(info.Config.Sources))
	askOrigins(ctx, info.Config.Sources, func(ctx context.Context, i int, source *jsapi.StreamSource) {
		at := reported[source.IndexName()]
		if at == nil {
			return
		}

		// 2.15 reports 0 for a source that has brought nothing, but also for one whose position a kill has cost it.
		seqs[i] = at.Seq
		if !info.sendsArchive() || at.Seq == 0 && removedAny {
			seqs[i] = m.inferPosition(ctx, info, source, at)
		}
		repeats[i] = seqs[i] == 0 && removedAny && info.State.Msgs == 0 && m.source.showsCopied(ctx, info, source)
	})

	for i, source := range info.Config.Sources {
		const remedy = "stop its consumers, let it copy one more message, and copy it anew"
		switch name := source.IndexName(); {
		case seqs[i] > 0:
			state.SourceSeqs[name] = max(state.SourceSeqs[name], seqs[i])
		case reported[name] == nil, !removedAny, source.Consumer != nil, info.sendsArchive() && !onlyWriter:
		case info.State.Msgs > 0 || state.SourceSeqs[name] > 0:
			m.say("goes on in its source %s after the last message that it holds from there; later ones that it has removed may come again", source.Name)
		case repeats[i]:
			problems = append(problems, fmt.Sprintf("it copies again all that %s still holds, since nothing tells its position there; %s", source.Name, remedy))
		default:
			m.say("WARNING: nothing tells its position in %s; if that still holds messages that were copied, they come again: %s", source.Name, remedy)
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

	// A full stream reports no lag for the message that it has refused, nor for the next one. Its last header is exact, though.
	if info.Config.Discard == jsapi.DiscardNew && info.State.Msgs > 0 {
		held := natsstore.NewPositions(info.Config.Sources)
		last, err := m.source.firstMessage(ctx, m.name, ">", info.State.LastSeq)
		if last != nil && last.Seq == info.State.LastSeq {
			held.Note(last)
		}
		if position, known := held.Get(source); known || err != nil {
			return position.Seq
		}
	}

	// The lag says nothing about what the origin has got after it was reported.
	reportedAt := info.TimeStamp
	if source.External != nil {
		if info.State.Msgs == info.State.LastSeq { // the headers are exact
			return 0
		}
		// Nor about what is still on the link.
		reportedAt = max(info.TimeStamp-jsapi.Time(sourceSilence), info.State.LastTime, 1)
	}

	if info.Config.Discard == jsapi.DiscardNew && info.Config.MaxMsgs > 0 && info.State.Msgs >= uint64(info.Config.MaxMsgs) {
		reportedAt = info.State.LastTime // another writer has filled it, and it has taken nothing since
	}

	origin, err := m.source.ofOrigin(source).info(ctx, source.Name)
	if err != nil || reportedAt != 0 && origin.State.LastTime >= reportedAt {
		return 0
	}
	return origin.State.LastSeq
}

// showsCopied reports whether the origin of a source answers, and has a message for it from before the stream's last one. Only limits
// retention counts, since what a queue holds may be waiting for this very source.
func (a api) showsCopied(ctx context.Context, info *streamInfo, source *jsapi.StreamSource) bool {
	origin, err := a.ofOrigin(source).info(ctx, source.Name)
	if err != nil || origin.Config.Retention != jsapi.LimitsRetention {
		return false
	}

	shown, _ := a.offers(ctx, source, source.OptStartSeq, func(m *archive.Message) bool {
		started := source.OptStartTime == nil || m.Time >= int64(*source.OptStartTime)
		return started && m.Time <= int64(info.State.LastTime)
	})
	return shown
}

// offers reports whether, for some filter of a source, the origin's next message from a sequence on is one that the stream has copied.
func (a api) offers(ctx context.Context, source *jsapi.StreamSource, from uint64, copied func(*archive.Message) bool) (bool, error) {
	filters := source.Filters()
	if len(filters) == 0 {
		filters = []string{">"}
	}

	for _, filter := range filters {
		m, err := a.ofOrigin(source).firstMessage(ctx, source.Name, filter, from)
		if err != nil && !refused(err, jsapi.CodeStreamNotFound) {
			return false, err
		}
		if m != nil && copied(m) {
			return true, nil
		}
	}
	return false, nil
}
