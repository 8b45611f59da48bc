package importer

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
)

// staged is the hidden copy of one stream at the target. All that a restarted import needs is there: the last sequence says where to go
// on, and the number of messages whether the source has removed any.
type staged struct {
	*migration
	// label is that of the copy, or "" if there is none. visible says that the target has an ordinary stream of the name instead.
	label   string
	visible bool
	// state is that of the copy, as last heard.
	state jsapi.StreamState

	// aim is what the source held before the last update, and equal says that the copy has got there.
	aim   extent
	equal bool
	// rebuilt says that the copy was given up once, because it lacked messages.
	rebuilt bool
	// pullFailedAt is when the source last refused to be read through a consumer.
	pullFailedAt time.Time
	// overwritten has the subjects of new messages that may have replaced older ones.
	overwritten map[string]bool

	// sent and end are the last sequences of the copy and the source, for the line of progress.
	sent, end atomic.Uint64
}

// extent changes whenever a stream gets or loses a message.
type extent struct{ lastSeq, messages uint64 }

func extentOf(state *jsapi.StreamState) extent { return extent{state.LastSeq, state.Msgs} }

// stage makes a request about a staged stream that needs no configuration.
func (a api) stage(ctx context.Context, stream string, request jsapi.StageRequest) (*jsapi.StageResponse, error) {
	// A server that ignores the unknown member refuses the name, and so restores nothing.
	body := map[string]any{"weir_stage": request, "config": map[string]string{"name": "no name"}}
	var response jsapi.RestoreResponse
	if err := a.call(ctx, "STREAM.RESTORE."+stream, body, &response); err != nil {
		return nil, err
	}
	if response.Staged == nil {
		return nil, errNoStaging
	}
	return response.Staged, nil
}

var errNoStaging = errors.New("the server knows no staged streams")

// stagedLabels returns the labels of the staged streams, by their names.
func (a api) stagedLabels(ctx context.Context) (map[string]string, error) {
	response, err := a.stage(ctx, "_", jsapi.StageRequest{Action: jsapi.StageList})
	if err != nil {
		return nil, fmt.Errorf("list the staged streams of the target, which must be Weir at cluster version 7: %w", err)
	}
	return response.Labels, nil
}

// Discard deletes the hidden copies that Follow has left at the target. It does not use the source.
func Discard(ctx context.Context, o *Options) error {
	labels, err := o.targetAPI().stagedLabels(ctx)
	if err != nil {
		return err
	}
	maps.DeleteFunc(labels, func(name, _ string) bool { return !o.wants(name) })

	for _, name := range slices.Sorted(maps.Keys(labels)) {
		s := &staged{migration: o.migration(name), label: labels[name]}
		if err := s.discard(ctx, "as asked"); err != nil {
			return fmt.Errorf("stream %s: %w", o.qualified(name), err)
		}
	}
	fmt.Fprintf(o.Out, "%d unfinished copies discarded\n", len(labels))
	return nil
}

func (s *staged) discard(ctx context.Context, why string) error {
	if _, err := s.target.stage(ctx, s.name, jsapi.StageRequest{Action: jsapi.StageDiscard, Label: s.label}); err != nil {
		return err
	}

	s.say("its unfinished copy is discarded, %s", why)
	s.label, s.state, s.equal = "", jsapi.StreamState{}, false
	return nil
}

// labelFor returns a label that changes when the stream is updated or created again.
func (s *staged) labelFor(info *streamInfo) string {
	config := info.Config
	config.Metadata = maps.Clone(config.Metadata)
	maps.DeleteFunc(config.Metadata, func(key, _ string) bool { return strings.HasPrefix(key, "_nats.") })

	sum := sha256.Sum256(fmt.Append(config.AppendJSON(nil), s.Replicas))
	return fmt.Sprintf("%s:%x", jsapi.Identity(int64(info.Created)), sum[:8])
}

// sameLabel reports whether the copy is one of the stream with its present configuration.
func (s *staged) sameLabel(info *streamInfo) bool {
	want := s.labelFor(info)
	if info.sendsArchive() || info.Config.Replicas == 1 {
		return s.label == want
	}

	// Each replica of an older server may name its own time of creation. There only the messages show a new stream.
	_, have, _ := strings.Cut(s.label, ":")
	_, want, _ = strings.Cut(want, ":")
	return have == want
}

// update brings the copy to where the source was in listed, or later. While the source is in use, it need not become equal.
func (s *staged) update(ctx context.Context, listed *streamInfo, switching bool) (err error) {
	if s.equal && s.aim == extentOf(&listed.State) && s.sameLabel(listed) {
		return nil
	}
	s.equal = false

	// Before the switch, the list may have aged behind other streams. During it, the copy must fit the consumers that were listed.
	info := listed
	if !switching {
		if info, err = s.source.info(ctx, s.name); err != nil {
			return err
		}
	}
	unchanged := s.aim == extentOf(&info.State)
	s.aim = extentOf(&info.State)
	s.end.Store(info.State.LastSeq)

	if err := s.resume(ctx, info); err != nil {
		return err
	}
	if s.visible {
		s.sent.Store(info.State.LastSeq)
		return nil
	}

	s.sent.Store(s.state.LastSeq)
	grows := s.label == "" || s.state.LastSeq < info.State.LastSeq
	if grows {
		if err := s.grow(ctx, info); err != nil {
			return err
		}
	}
	s.sent.Store(info.State.LastSeq)

	if err := s.removeSurplus(ctx, info, switching); err != nil {
		return err
	}
	return s.judge(ctx, info, unchanged && !grows)
}

// resume reads the state of the copy, and discards one that the source does not continue.
func (s *staged) resume(ctx context.Context, info *streamInfo) error {
	if s.label == "" {
		s.state = jsapi.StreamState{}
		_, err := s.target.info(ctx, s.name)
		if refused(err, jsapi.CodeStreamNotFound) {
			s.visible = false
			return nil
		}
		if err == nil && !s.visible {
			s.say("is not followed, but compared at the switch: the target has a stream of that name; to copy it anew, delete it there")
			s.visible = true
		}
		return err
	}

	if !s.sameLabel(info) {
		return s.discard(ctx, "since the stream was updated or created again")
	}
	if err := s.trim(ctx, jsapi.Trim{Below: info.State.FirstSeq}); err != nil {
		return err
	}
	if s.state.LastSeq > info.State.LastSeq {
		return s.discard(ctx, fmt.Sprintf("since the source has gone back from sequence %d to %d", s.state.LastSeq, info.State.LastSeq))
	}
	if s.state.Msgs == 0 {
		return nil
	}

	// A nats-server that crashes can lose its last messages, and gives their sequences to others.
	for _, known := range []archive.Message{{Seq: s.state.FirstSeq, Time: int64(s.state.FirstTime)}, {Seq: s.state.LastSeq, Time: int64(s.state.LastTime)}} {
		m, err := s.source.firstMessage(ctx, s.name, ">", known.Seq)
		if err != nil {
			return err
		}
		if m != nil && m.Seq == known.Seq && m.Time != known.Time {
			return s.discard(ctx, fmt.Sprintf("since the source now has another message %d", m.Seq))
		}
	}
	return nil
}

// judge decides whether the copy equals the source. settled says that an earlier update had the same aim.
func (s *staged) judge(ctx context.Context, info *streamInfo, settled bool) error {
	// The copy has all that the source has, so the same number means the same messages.
	if extentOf(&s.state) == s.aim {
		s.equal = true
		return nil
	}

	now, err := s.source.info(ctx, s.name)
	lacks := s.state.Msgs < s.aim.messages
	switch {
	case err != nil:
		return err
	case lacks && info.Config.AllowMsgTTL: // messages expire in a hidden stream too
		s.equal = now.State.LastSeq == s.aim.lastSeq
		return nil
	case !settled || extentOf(&now.State) != s.aim:
		return nil
	case lacks && !s.rebuilt:
		s.rebuilt = true
		return s.discard(ctx, "since the source has messages that it did not show before")
	}
	return fmt.Errorf("the source counts %d messages, but shows %d; import this stream without --follow", s.aim.messages, s.state.Msgs)
}

// begin starts the upload of an archive to the copy, and learns its state.
func (s *staged) begin(ctx context.Context, info *streamInfo, action string) (*restore, error) {
	label := s.label
	if label == "" {
		label = s.labelFor(info)
	}

	m := *s.migration
	m.stage = &jsapi.StageRequest{Action: action, Label: label}
	to, err := m.beginRestore(ctx, info)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	if to.staged == nil {
		to.abort()
		return nil, errNoStaging
	}

	s.label, s.state = label, to.staged.State
	return to, nil
}

// grow is append for a target that may have no room for both the new messages and those that they have replaced. Removals are cheaper to
// find afterwards, so they come first only then.
func (s *staged) grow(ctx context.Context, info *streamInfo) error {
	err := s.append(ctx, info)
	if refused(err, jsapi.CodeStreamRestore) && s.label != "" && info.deleted() > 0 {
		if err = s.removeDeleted(ctx, info); err == nil {
			err = s.append(ctx, info)
		}
	}

	if refused(err, jsapi.CodeStreamRestore) && strings.Contains(err.Error(), "resource") {
		return fmt.Errorf("%w; if that lasts, raise the target's limit: the stream has %d bytes", err, info.State.Bytes)
	}
	return err
}

// pullRetryEvery is how long a stream is read by requests after its consumer has failed.
const pullRetryEvery = time.Minute

// append copies the messages that follow the copy's last one, up to the end in info.
func (s *staged) append(ctx context.Context, info *streamInfo) error {
	to, err := s.begin(ctx, info, jsapi.StageAppend)
	if err != nil {
		return err
	}
	defer to.abort()

	r := &reader{server: s.source, info: info, from: max(s.state.LastSeq+1, info.State.FirstSeq), mayPull: time.Since(s.pullFailedAt) > pullRetryEvery}
	defer func() {
		r.close()
		if r.pullErr != nil && ctx.Err() == nil {
			s.pullFailedAt = time.Now()
			s.say("is read with a request for each message, which is slower than a consumer: %v", r.pullErr)
		}
	}()

	next := r.next
	// A snapshot is faster, but always starts at the beginning. Before 2.15, acks remove no messages while it runs.
	if s.state.LastSeq == 0 && info.sendsArchive() {
		from, err := s.source.backup(ctx, s.name, false)
		if err != nil {
			return err
		}
		defer from.close()
		next = from.next
	}

	state := archive.State{StreamState: info.State, Time: time.Now().UnixNano()}
	state.Consumers = 0
	to.plain = state.Append(to.plain)
	err = to.sendMessages(ctx, func(ctx context.Context) (*archive.Message, error) {
		m, err := next(ctx)
		if m == nil || m.Seq > info.State.LastSeq {
			return nil, err
		}
		s.sent.Store(m.Seq)
		s.noteSubject(info, m)
		return m, nil
	})
	if err != nil {
		return err
	}
	return s.trim(ctx, jsapi.Trim{Below: info.State.FirstSeq})
}
