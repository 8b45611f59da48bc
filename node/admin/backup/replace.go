package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/admin/importer"
	"weir/node/admin/points"
	"weir/node/admin/terminal"
)

// The volume of a lost stream may still come back, with the only copy of its newest messages. A deletion would erase that copy. So the
// command first reads the whole backup, and then lets the server exchange the two streams.

// isLost reports whether an error says that a stream's only replica is gone for good. The same code also stands for a replica that its
// server can still hand over, and only the description tells them apart.
func isLost(err error) bool {
	return importer.Refused(err, jsapi.CodeStreamOfflineReason) && strings.Contains(err.Error(), "its only replica was lost")
}

// replace restores a stream in place of a lost one, if its backup can be read.
func (r *Restore) replace(ctx context.Context, s *stored, name string) error {
	var skip func(points.Gap)
	if r.Partial {
		skip = func(points.Gap) {} // the upload names the gaps
	}
	var count uint64
	err := r.Repository.Intact(ctx, s.Stream, func(*archive.Message) error {
		count++
		r.Out.progress(s.Name, count, s.Messages)
		return nil
	}, skip)
	if err != nil {
		return fmt.Errorf("the lost stream is left as it is: %w", err)
	}

	s.replacesLost = true
	return r.restore(ctx, s, name)
}

// A server that has just replaced another needs a moment until it can confirm that a stream is lost. All streams share confirmationWait,
// because a server that is down would delay each of them.
const (
	confirmationWait  = 5 * time.Second
	confirmationPause = 200 * time.Millisecond
)

// awaitConfirmation pauses if err says that a loss is not confirmed, and reports whether the request should be sent again.
func (r *Restore) awaitConfirmation(ctx context.Context, err error) bool {
	if !importer.Refused(err, jsapi.CodeStreamRestore) || !strings.Contains(err.Error(), "does not confirm that it is lost") {
		return false
	}
	if r.unconfirmedSince.IsZero() {
		r.unconfirmedSince = time.Now()
	}
	if time.Since(r.unconfirmedSince) >= confirmationWait {
		return false
	}

	sleep(ctx, confirmationPause)
	return ctx.Err() == nil
}

// request sends the request that begins a restore.
func (r *Restore) request(ctx context.Context, s *stored, name string, config map[string]json.RawMessage, replicas int) (*importer.Upload, error) {
	state, out := &s.head.State.StreamState, terminal.Writer(r.Out.Writer)
	if !s.replacesLost {
		return r.Server.Restore(ctx, name, config, state, replicas, out)
	}

	to, err := r.Server.ReplacingLost().Restore(ctx, name, config, state, replicas, out)
	for r.awaitConfirmation(ctx, err) {
		to, err = r.Server.ReplacingLost().Restore(ctx, name, config, state, replicas, out)
	}
	if err == nil {
		r.Out.say("%s: was lost, and is replaced", name)
		return to, nil
	}
	return nil, err
}
