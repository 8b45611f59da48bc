package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// Restore brings streams of a point back. It changes no stream that exists, except a lost one with ReplaceLost, and MQTT sessions that no
// client has used.
type Restore struct {
	Selection
	Server importer.Client
	// As is another name for the only selected stream, or "".
	As string
	// Replicas is 0 for as many as each stream had, or one on a server on its own.
	Replicas int
	// Settings replace members of each configuration.
	Settings Settings
	// ReplaceLost also restores the streams whose only replica is lost, and expects the others to have moved on since the point.
	ReplaceLost bool
	// Skip is how many sequences each stream leaves out before its first new message, at most LongestSkip. If it is nil, they are estimated.
	Skip *uint64
	// ServerFlags and Flags go into the commands that the restore suggests. The first reach the server, also for the nats tool. The others
	// name the backup, and say how streams are restored. Neither holds a secret.
	ServerFlags, Flags []string
	// ToolFlags are further flags with which the nats tool reaches the same streams.
	ToolFlags []string
	// ToolLacksLogin is set if the restore may have logged in through NATS_CONTEXT, and the nats tool would not.
	ToolLacksLogin bool

	// restored are the streams that this run has restored under their own names, and restoredBefore those that needed no restore.
	restored, restoredBefore []string
	others                   otherPoints
	// unconfirmedSince is when a server first failed to confirm that a stream is lost, or zero.
	unconfirmedSince time.Time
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

	if account := r.Server.Account(ctx); account != "" && p.Account != "" && account != p.Account {
		r.Out.say("ANOTHER ACCOUNT: the point is of %q, and is restored into %q", p.Account, account)
	}

	r.restored, r.restoredBefore, r.others = nil, nil, otherPoints{}
	defer r.nameOutputs(ctx, p)
	return r.each(ctx, p, "NOT RESTORED", func(s *stored) error {
		// Watchers make new consumers by themselves, and a server refuses push consumers from a user with any limit on publishing. Those of
		// nats.js are left to the server, which drops them only for such a user, because that library takes over a minute to miss one.
		s.dropConsumers(func(c *jsapi.ConsumerConfig) bool { return c.Push() && c.Ordered() })

		name := cmp.Or(r.As, s.Name)
		present, err := streamInfo(ctx, r.Server, name)
		switch {
		case importer.Refused(err, jsapi.CodeStreamNotFound):
			return r.bringBack(ctx, p, s, name, r.restore)
		case err == nil && name == mqtt.StreamName && !r.stemsFrom(ctx, present, s.head) && r.Server.DiscardExpendableSessions(ctx):
			return r.bringBack(ctx, p, s, name, r.restore)
		case isLost(err) && r.ReplaceLost:
			return r.bringBack(ctx, p, s, name, r.replace)
		case isLost(err):
			// The server advises creating the stream, which would only be in the way.
			return fmt.Errorf("%s exists, but its only replica is lost; bring its volume back if you can, or else pass --replace-lost", name)
		case importer.Refused(err, jsapi.CodeStreamOfflineReason):
			return fmt.Errorf("%s exists: %w; if you delete it, restore again", name, err)
		case importer.Refused(err, jsapi.CodeStreamOffline):
			return fmt.Errorf("%s exists: %w; if its servers can come back, start them; if they are gone for good or the stream is "+
				"damaged, delete it with `nats stream rm`, and restore again", name, err)
		case err != nil:
			return r.withRemedy(err)
		}
		return r.compare(ctx, present, s)
	})
}

// bringBack restores a stream of the point p by one of the methods restore and replace, and deals with what the stream has lost since.
func (r *Restore) bringBack(ctx context.Context, p *points.Point, s *stored, name string, by func(context.Context, *stored, string) error) error {
	r.planSkip(ctx, p, s, name)
	if err := by(ctx, s, name); err != nil {
		return r.withRemedy(err)
	}
	if name == s.Name {
		r.restored = append(r.restored, name)
		r.warnOfNewInputs(s)
	}
	return nil
}

func (r *Restore) restore(ctx context.Context, s *stored, name string) error {
	config, err := s.members()
	if err == nil && name != s.Name {
		err = r.rename(ctx, s, config)
	}
	if err != nil {
		return err
	}
	to, err := r.begin(ctx, s, name, config)
	if err != nil {
		return err
	}
	defer to.Abort()

	// The server may answer before it has removed what has expired.
	var expired uint64
	applied, edit := configOf(name, &points.Stream{Config: jsapi.AppendJSON(nil, config)}), s.head.Edit
	s.head.Edit = func(m *archive.Message) {
		if life := lifetime(applied, m); life > 0 && time.Since(time.Unix(0, m.Time)) >= life {
			expired++
		}
		if edit != nil {
			edit(m)
		}
	}
	if err := r.upload(ctx, s, to); err != nil {
		return err
	}

	sent, held := s.Messages-s.lost, to.State().Msgs
	if expired > 0 {
		held = min(held, sent-expired)
	}
	r.Out.say("%s: restored with %d messages and %d consumers", name, held, to.State().Consumers)
	if held < sent {
		r.Out.say("%s: %d of the point's %d messages are GONE AT ONCE; to keep them, delete it and restore with %s", name, sent-held, s.Messages,
			strings.Join(liftingFlags(applied), " "))
	}
	r.reportSkip(name, &s.head.State, to.NextSeq())
	return nil
}

// begin asks the server for the restore, with the operator's changes to the configuration.
func (r *Restore) begin(ctx context.Context, s *stored, name string, config map[string]json.RawMessage) (*importer.Upload, error) {
	maps.Copy(config, r.Settings)
	var age time.Duration
	_ = json.Unmarshal(r.Settings["max_age"], &age) // Set has checked it, if it is there
	if age > 0 && age < s.config.DuplicateWindow && r.Settings["duplicate_window"] == nil {
		config["duplicate_window"] = config["max_age"] // a server takes no longer one
	}

	replicas := r.Replicas
	if replicas > 1 && string(config["persist_mode"]) == `"async"` {
		replicas = 1
		r.Out.say("%s: keeps one replica, as persist_mode async allows no more", name)
	}

	to, err := r.request(ctx, s, name, config, replicas)
	if importer.Refused(err, jsapi.CodeStreamMaxBytesRequired) && s.isCopy {
		// A bucket's new name is in each subject, and in the descriptions of objects.
		room := s.Bytes + 3*s.Messages*uint64(len(name)) + copySpareBytes
		if s.config.MaxBytes > 0 {
			room = min(room, uint64(s.config.MaxBytes))
		}
		config["max_bytes"] = jsapi.AppendJSON(nil, room)
		r.Out.say("%s: gets a max_bytes of %d, as the account requires one", name, room)
		return r.request(ctx, s, name, config, replicas)
	}
	return to, err
}

// copySpareBytes is the room for new messages in a copy that must have a limit.
const copySpareBytes = 64 << 10

// withRemedy adds to the error of a restore what the operator can do about it.
func (r *Restore) withRemedy(err error) error {
	refused := func(codes ...jsapi.Code) bool {
		return slices.ContainsFunc(codes, func(code jsapi.Code) bool { return importer.Refused(err, code) })
	}

	switch {
	case errors.Is(err, points.ErrDamaged) && !r.Partial:
		return fmt.Errorf("%w; --partial restores what is intact", err)
	case errors.Is(err, points.ErrDamaged):
		return fmt.Errorf("%w; choose another point with --point", err)
	case refused(jsapi.CodeClusterNotAvail):
		return fmt.Errorf("%w; start the servers that are down, or run `weir rescue` if a majority is lost for good, and then restore again", err)
	case refused(jsapi.CodeClusterNoPeers, jsapi.CodeNoLimits):
		return fmt.Errorf("%w; run this again with --replicas N or --set max_bytes=N, which changes no stream that is restored by now", err)
	case refused(jsapi.CodeStreamMaxBytesRequired, jsapi.CodeStreamMaxStreamBytesExceeded, jsapi.CodeStorageResourcesExceeded, jsapi.CodeMemoryResourcesExceeded):
		return fmt.Errorf("%w; change the limits, or run this again with --set max_bytes=N", err)
	case refused(jsapi.CodeStreamSubjectOverlap):
		return fmt.Errorf("%w; `nats stream ls --subject SUBJECT` names it, and it may be one that --as restored while this one was missing", err)
	case refused(jsapi.CodeStreamRestore) && strings.Contains(err.Error(), "may not publish"):
		return fmt.Errorf("%w; run this again as a user who may", err)
	}
	return err
}

// keepAlive is the longest pause in an upload. A server gives up after five seconds, and one read of the store may take longer.
const keepAlive = time.Second

// upload sends the archive, which it reads meanwhile.
func (s *Selection) upload(ctx context.Context, from *stored, to *importer.Upload) error {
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
		readErr = s.Repository.Archive(ctx, from.Stream, from.head, func(frames []byte, messages uint64) error {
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
			s.Out.progress(from.Name, next.messages, from.head.State.Msgs)
		}

		if err := to.Send(ctx, frames); err != nil {
			return err
		}
	}
}
