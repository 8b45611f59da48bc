package migrate

import (
	"context"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
)

// sourceSilence is how long a source of nats-server may be without a heartbeat before its lag says nothing. It gets one a second.
const sourceSilence = 3 * time.Second

// addPositions adds the positions in sources to an archive of nats-server. Without them, a stream copies again whatever it no longer holds.
// info is from just before the backup.
func (m *migration) addPositions(ctx context.Context, state *archive.State, info *streamInfo) {
	if info.sendsArchive() && state.SourceSeqs != nil { // Weir has written them
		return
	}
	if state.SourceSeqs == nil {
		state.SourceSeqs = map[string]uint64{}
	}

	for name, source := range info.positions() {
		seq := source.Seq
		if !info.sendsArchive() {
			seq = max(state.SourceSeqs[name], m.inferPosition(ctx, info, source))
		}
		if seq > 0 {
			state.SourceSeqs[name] = seq
		}
	}

	if len(info.Config.Sources) > 0 && state.LastSeq > info.State.LastSeq {
		state.Overtaking = state.LastSeq - info.State.LastSeq
		m.say("got %d messages while its backup began; those of them that were gone again by then are copied anew from their sources", state.Overtaking)
	}
}

// inferPosition returns the position in a source that a server before 2.15 does not report, or 0 to leave it to the headers of the messages.
func (m *migration) inferPosition(ctx context.Context, info *streamInfo, source *jsapi.StreamSourceInfo) uint64 {
	upToDate := source.Lag == 0 && source.Error == nil && source.Active >= 0 && source.Active < sourceSilence
	if upToDate && source.External == nil {
		// The lag says nothing about what the origin has got after it was reported.
		origin, err := m.source.info(ctx, source.Name)
		if err == nil && (info.TimeStamp == 0 || origin.State.LastTime < info.TimeStamp) {
			return origin.State.LastSeq
		}
	}

	if info.State.Msgs < info.State.LastSeq {
		m.say("goes on in its source %s after the last message that it holds from there; later ones that it has removed may come again", source.Name)
	}
	return 0
}
