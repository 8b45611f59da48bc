package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/stream"
	"weir/node/admin/points"
)

// A restore leaves a stream that exists alone, but has to say whether the backup has messages which that stream lacks. The last sequence
// does not tell, because a rescued stream gives the sequences of its lost messages to new ones.

// compare reports on a stream that has the name of a saved one. It returns an error if the two differ.
func (r *Restore) compare(ctx context.Context, present *jsapi.StreamInfo, s *stored) error {
	name := present.Config.Name
	movedOn := r.ReplaceLost && continues(present, s)
	restored := !movedOn && r.stemsFrom(ctx, present, s.head)

	if restored {
		r.restoredBefore = append(r.restoredBefore, name)
	}

	var lacking string
	var doubt error
	if !restored && int64(present.Created) == s.Created && !r.reachesEnd(ctx, present, s) {
		// A user who may restore streams need not be allowed to read them.
		permitted, stop := r.Server.UntilDenied(ctx)
		defer stop()
		lacking, doubt = r.findLacking(permitted, present, s)
		if errors.Is(doubt, context.Canceled) {
			doubt = context.Cause(permitted)
		}
	}

	switch {
	case movedOn && doubt != nil:
		r.Out.say("%s: exists with %d messages, and is left as it is; its sequences up to %d cannot be compared with the point: %v",
			name, present.State.Msgs, s.head.State.LastSeq, doubt)
		return nil
	case restored, movedOn && lacking == "":
		r.Out.say("%s: is there already, now with %d messages, and is left as it is", name, present.State.Msgs)
		return nil
	case name == mqtt.StreamName:
		return errors.New("the server has other sessions; to replace them, see \"MQTT sessions were not restored\" in `weir help restore`")
	case lacking != "":
		return fmt.Errorf("%s exists and differs: it lacks %s; use --stream with --as to restore the point beside it", name, lacking)
	}
	return fmt.Errorf("%s exists and differs, with %d messages where the point has %d; delete it first, or use --stream with --as",
		name, present.State.Msgs, s.Messages)
}

// reachesEnd reports whether a stream evidently has not gone back behind the end of the point. That usually spares the snapshot of
// findLacking, which needs a permission of its own, and which the server logs as a failed backup because it is not read to its end.
func (r *Restore) reachesEnd(ctx context.Context, present *jsapi.StreamInfo, s *stored) bool {
	saved := &s.head.State
	sameEnd := present.State.LastSeq == saved.LastSeq && present.State.LastTime == saved.LastTime
	if sameEnd || s.Messages == 0 {
		return true
	}

	permitted, stop := r.Server.UntilDenied(ctx)
	defer stop()
	held, err := r.holds(permitted, present.Config.Name, saved.LastSeq, int64(saved.LastTime))
	return err == nil && held
}

// holds reports whether the message with a sequence was stored at the given time. It returns an error if there is no such message.
func (r *Restore) holds(ctx context.Context, name string, seq uint64, storedAt int64) (bool, error) {
	var got jsapi.MsgGetResponse
	if err := r.Server.Call(ctx, "STREAM.MSG.GET."+name, map[string]uint64{"seq": seq}, &got); err != nil {
		return false, fmt.Errorf("get message %d: %w", seq, err)
	}
	return got.Message != nil && int64(got.Message.Time) == storedAt, nil
}

// findLacking describes the messages of the point that the stream has lost by going back in time, or returns "" if there are none. Messages
// that it has removed in the ordinary way do not count. An error says why that cannot be told.
func (r *Restore) findLacking(ctx context.Context, present *jsapi.StreamInfo, s *stored) (string, error) {
	name, saved := present.Config.Name, &s.head.State
	from, err := r.Server.Snapshot(ctx, name, nil)
	if err != nil {
		return "", err
	}
	from.Close()

	// The lineage records the sequence at which a rescue has continued, so it also serves for a work queue that is empty by now.
	ours, theirs := stream.ParseLineage(saved.Lineage), stream.ParseLineage(from.State.Lineage)
	if ours != "" && ours.Identity() == theirs.Identity() {
		return "", nil
	}
	shared, known := theirs.Common(ours, saved.LastSeq)
	if shared == saved.LastSeq {
		return "", nil
	}
	tail, err := r.tailAfter(ctx, s, shared)
	if err != nil || tail.count == 0 {
		return "", err
	}
	// A mirror gets its lost messages again, under the same sequences.
	if known && present.Config.Mirror == nil {
		return fmt.Sprintf("the point's %d messages with the sequences %d to %d", tail.count, tail.first, tail.last), nil
	}

	if held, err := r.holds(ctx, name, tail.last, tail.lastTime); err != nil || held {
		return "", err
	}
	return fmt.Sprintf("the point's message with the sequence %d, and perhaps earlier ones", tail.last), nil
}

// savedTail describes the last messages of a stream in a point.
type savedTail struct {
	count, first, last uint64
	lastTime           int64
}

// tailAfter reads a saved stream, and describes its messages after a sequence.
func (r *Restore) tailAfter(ctx context.Context, s *stored, seq uint64) (tail savedTail, _ error) {
	var read uint64
	err := r.Repository.Messages(ctx, s.Stream, func(m *archive.Message) error {
		read++
		r.Out.progress(s.Name, read, s.Messages)
		if m.Seq > seq {
			tail = savedTail{count: tail.count + 1, first: cmp.Or(tail.first, m.Seq), last: m.Seq, lastTime: m.Time}
		}
		return nil
	})
	return tail, err
}

// continues reports whether a stream is the one that a point has saved, and has got at least as far.
func continues(present *jsapi.StreamInfo, s *stored) bool {
	now, saved := &present.State, &s.head.State
	// An application that creates a lost stream starts it over, so that new messages have the old sequences.
	startedOver := now.Msgs > 0 && now.FirstSeq <= saved.LastSeq && now.FirstTime > saved.LastTime
	return int64(present.Created) == s.Created && now.LastSeq >= saved.LastSeq && !startedOver
}

// stemsFrom reports whether a stream is as a point has it, or was restored from it and has been in use since. That only decides about the
// exit code: a purged or recreated stream must not pass as restored.
func (r *Restore) stemsFrom(ctx context.Context, present *jsapi.StreamInfo, head *points.Head) bool {
	now, config, saved := &present.State, &present.Config, &head.State
	hasSessions := config.Name == mqtt.StreamName
	sameMessages := now.LastSeq == saved.LastSeq && now.LastTime == saved.LastTime && now.Msgs == saved.Msgs
	if sameMessages && now.Consumers >= saved.Consumers && !hasSessions {
		return true
	}

	expires := config.MaxAge > 0 && time.Since(time.Unix(0, int64(saved.FirstTime))) >= config.MaxAge
	drains := config.Retention != jsapi.LimitsRetention || expires || config.AllowMsgTTL || hasSessions
	if !drains && now.Msgs < saved.Msgs {
		return false
	}

	// Only an archive tells a stream's lineage and sessions.
	from, err := r.Server.Snapshot(ctx, config.Name, nil)
	if err != nil {
		r.Out.say("%s: cannot be compared: %v", config.Name, err)
		return false
	}
	from.Close()

	if hasSessions && sameMessages && bytes.Equal(from.State.MQTT, saved.MQTT) {
		return true
	}
	// A purge leaves the last sequence alone, so the lineage does not tell the point before it from a later one.
	onlyAcksRemove := config.Retention != jsapi.LimitsRetention && !expires && !config.AllowMsgTTL && !hasSessions
	mayBeEarlier := r.Number != 0 || !r.At.IsZero()
	if onlyAcksRemove && mayBeEarlier && now.Msgs < saved.Msgs && !consumed(saved.Msgs-now.Msgs, head.Consumers, from.Consumers) {
		return false
	}

	ours, theirs := stream.ParseLineage(saved.Lineage), stream.ParseLineage(from.State.Lineage)
	if ours != "" && theirs != "" {
		// Without its end, ours tells where the other branched off. One from a later point may lack what was purged in between.
		endless := stream.Lineage("").Extend(ours.Identity(), math.MaxUint64)
		shared, _ := theirs.Common(endless, math.MaxUint64)
		descends := ours.Identity() != theirs.Identity() && strings.Contains(string(theirs), ours.Identity())
		return descends && shared == saved.LastSeq
	}

	// Without lineages: a stream with a message from before its creation was restored.
	recreated := int64(present.Created) > saved.Time
	return recreated && now.Msgs > 0 && now.FirstTime <= saved.LastTime && now.LastSeq >= saved.LastSeq
}

// consumed reports whether consumers can have taken so many messages between two of their states.
func consumed(count uint64, before, now []archive.Consumer) bool {
	settled := map[string]uint64{}
	for _, c := range before {
		settled[c.Name] = c.Progress.Delivered.Consumer - min(c.Progress.Delivered.Consumer, uint64(len(c.Progress.Pending)))
	}

	var taken uint64
	for _, c := range now {
		if c.Config.Sourcing { // a copy releases messages without deliveries
			return true
		}
		taken += c.Progress.Delivered.Consumer - min(c.Progress.Delivered.Consumer, settled[c.Name])
	}
	return taken >= count
}
