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

	"weir/cmd/internal/migrate"
	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/stream"
)

// Restore brings streams of a point back. It changes no stream that exists.
type Restore struct {
	Selection
	Server migrate.Client
	// As is another name for the only selected stream, or "".
	As string
	// Replicas is 0 for as many as each stream had, or one on a server on its own.
	Replicas int
}

// Run restores the streams that are missing. The error is ErrIncomplete if one has failed, or if a different stream has its name.
func (r *Restore) Run(ctx context.Context) error {
	p, err := r.point(ctx)
	if err != nil {
		return err
	}
	if len(p.Streams) == 0 {
		return fmt.Errorf("point %d has no streams; choose an earlier one from `weir backup list` with --point", p.Number)
	}

	return r.each(ctx, p, "NOT RESTORED", func(s *stored) error {
		name := cmp.Or(r.As, s.Name)
		present, err := streamInfo(ctx, r.Server, name)
		switch {
		case migrate.Refused(err, jsapi.CodeStreamNotFound):
			return r.restore(ctx, s, name)
		case migrate.Refused(err, jsapi.CodeStreamOffline):
			return fmt.Errorf("%s exists: %w; start its server, or, if it is damaged, delete it first", name, err)
		case err != nil:
			return err
		case r.stemsFrom(ctx, present, &s.head.State):
			r.Out.say("%s: is there already, now with %d messages, and is left as it is", name, present.State.Msgs)
			return nil
		case name == mqtt.StreamName:
			return errors.New("the server has other sessions; to replace them, see \"MQTT sessions\" in `weir help backup`")
		}
		return fmt.Errorf("%s exists and differs, with %d messages where the point has %d; delete it first, or use --stream with --as",
			name, present.State.Msgs, s.Messages)
	})
}

// stemsFrom reports whether a stream is as a point has it, or was restored from it and has been in use since. That only decides about the
// exit code: a purged or recreated stream must not pass as restored.
func (r *Restore) stemsFrom(ctx context.Context, present *jsapi.StreamInfo, saved *archive.State) bool {
	now, config := &present.State, &present.Config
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
	ours, theirs := stream.ParseLineage(saved.Lineage), stream.ParseLineage(from.State.Lineage)
	if ours != "" && theirs != "" {
		shared, _ := theirs.Common(ours, math.MaxUint64)
		descends := ours.Identity() != theirs.Identity() && strings.Contains(string(theirs), ours.Identity())
		return descends && shared == saved.LastSeq
	}

	// Without lineages: a stream with a message from before its creation was restored.
	recreated := int64(present.Created) > saved.Time
	return recreated && now.Msgs > 0 && now.FirstTime <= saved.LastTime && now.LastSeq >= saved.LastSeq
}

func (r *Restore) restore(ctx context.Context, s *stored, name string) error {
	config, err := s.members()
	if err == nil && name != s.Name {
		err = r.rename(ctx, s, config)
	}
	if err != nil {
		return err
	}

	to, err := r.Server.Restore(ctx, name, config, &s.head.State.StreamState, r.Replicas, r.Out.Writer)
	if err != nil {
		return err
	}
	defer to.Abort()
	if err := r.upload(ctx, s, to); err != nil {
		return err
	}

	r.Out.say("%s: restored with %d messages and %d consumers", name, s.Messages, len(s.head.Consumers))
	oldest := time.Unix(0, int64(s.head.State.FirstTime))
	if age := s.config.MaxAge; age > 0 && s.Messages > 0 && time.Since(oldest) > age {
		r.Out.say("%s: the messages that are older than its max_age of %v expire at once", name, age)
	}
	return nil
}

// keepAlive is the longest pause in an upload. A server gives up after five seconds, and one read of the store may take longer.
const keepAlive = time.Second

// upload sends the archive, which it reads meanwhile.
func (r *Restore) upload(ctx context.Context, s *stored, to *migrate.Upload) error {
	type piece struct {
		frames   []byte
		messages uint64
	}
	pieces := make(chan piece)
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for range pieces { // until the reader has ended
		}
	}()

	var readErr error
	go func() {
		defer close(pieces)
		readErr = r.Repository.Archive(ctx, s.Stream, s.head, func(frames []byte, messages uint64) error {
			pieces <- piece{bytes.Clone(frames), messages}
			return ctx.Err()
		})
	}()

	for {
		frames := archive.AppendPadding(nil)
		select {
		case <-time.After(keepAlive):
		case next, more := <-pieces:
			if !more && readErr != nil {
				return readErr
			}
			if !more {
				return to.Confirm(ctx)
			}
			frames = next.frames
			r.Out.progress(s.Name, next.messages, s.Messages)
		}

		if err := to.Send(ctx, frames); err != nil {
			return err
		}
	}
}
