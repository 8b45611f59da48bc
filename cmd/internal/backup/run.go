// Package backup moves the streams of an account between a server and a repository of package points.
//
// run.go makes one point, schedule.go repeats that and exports its age, restore.go and rename.go bring streams back, order.go says in
// which order, and offline.go has what needs no server.
package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"weir/cmd/internal/migrate"
	"weir/cmd/internal/points"
	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/seqset"
)

// Options say how to make a point.
type Options struct {
	Server migrate.Client
	// Keep is how far back a restore has to reach; 0 keeps all points.
	Keep time.Duration
	// Full sends all messages, so that the point shares nothing with earlier ones.
	Full bool
	Out  *Output
}

// ErrIncomplete means that some streams have failed, and the others not. The output has the details.
var ErrIncomplete = errors.New("not all streams have succeeded")

var errOtherAccount = errors.New("use a directory or prefix of its own for each account")

const (
	// attempts is how often a run asks for a stream. The pauses between them outlast an election.
	attempts     = 3
	attemptPause = 2 * time.Second
)

// run is the making of one point.
type run struct {
	*Options
	draft *points.Draft
	// sent counts the messages that came from the server.
	sent uint64
	// plain is set if the server knows no increments.
	plain bool
	// silent has the streams that gave no info when the run began.
	silent map[string]bool
}

// Run makes a point. A stream that cannot be read stays as the previous point has it, and the error is then ErrIncomplete.
func Run(ctx context.Context, repository *points.Repository, o *Options) error {
	draft, err := repository.Begin(ctx, time.Now())
	if err != nil {
		return err
	}
	defer draft.Discard(ctx)
	defer o.Out.clear()

	r := &run{Options: o, draft: draft, silent: map[string]bool{}}
	configs, err := r.streams(ctx)
	if err != nil {
		return fmt.Errorf("list the streams: %w", err)
	}
	for _, name := range backupOrder(configs) {
		if err := r.addStream(ctx, name); err != nil {
			return fmt.Errorf("no point was made: %w", err)
		}
	}

	if err := draft.Commit(ctx, time.Now(), o.Keep); err != nil {
		return err
	}
	if r.plain {
		o.Out.say("this server sends all messages each time; a current Weir sends only the new ones")
	}
	o.Out.say("%s; wrote %d messages, %s", describe(&draft.Point), r.sent, size(draft.Written))

	if err := repository.Collect(ctx); err != nil {
		return fmt.Errorf("point %d was made, but old points could not be deleted: %w", draft.Number, err)
	}
	if len(draft.Problems) > 0 {
		return ErrIncomplete
	}
	return nil
}

// streams returns the configurations of the account's streams, also of those without a leader, and of some that no longer exist.
func (r *run) streams(ctx context.Context) ([]*jsapi.StreamConfig, error) {
	var names []string
	for more := true; more; {
		var page struct {
			Total   int
			Streams []string
		}
		if err := r.Server.Call(ctx, "STREAM.NAMES", map[string]int{"offset": len(names)}, &page); err != nil {
			return nil, err
		}
		names = append(names, page.Streams...)
		more = len(page.Streams) > 0 && len(names) < page.Total
	}

	// A deletion between two pages hides another stream.
	if r.draft.Previous != nil {
		for i := range r.draft.Previous.Streams {
			names = append(names, r.draft.Previous.Streams[i].Name)
		}
	}
	slices.Sort(names)

	var configs []*jsapi.StreamConfig
	for _, name := range slices.Compact(names) {
		info, err := streamInfo(ctx, r.Server, name)
		if err != nil {
			r.silent[name] = true
			info.Config = *configOf(name, r.draft.Previous.Stream(name))
		}
		configs = append(configs, &info.Config)
	}
	return configs, ctx.Err()
}

func streamInfo(ctx context.Context, server migrate.Client, name string) (*jsapi.StreamInfo, error) {
	info := &jsapi.StreamInfo{}
	return info, server.Call(ctx, "STREAM.INFO."+name, struct{}{}, info)
}

// configOf returns what can be read of a stored configuration. s may be nil.
func configOf(name string, s *points.Stream) *jsapi.StreamConfig {
	config := &jsapi.StreamConfig{}
	if s != nil {
		_ = json.Unmarshal(s.Config, config) // the server judges it, at the restore
	}
	config.Name = name
	return config
}

// addStream adds a stream to the draft, or a problem. It returns only errors that end the run.
func (r *run) addStream(ctx context.Context, name string) error {
	var since archive.Since
	if previous := r.draft.Previous.Stream(name); previous != nil && !r.Full {
		since.Base = previous.Base
	}

	for attempt := 1; ; attempt++ {
		err := r.copyStream(ctx, name, &since)
		lacks, isLack := errors.AsType[*points.LacksError](err)
		switch {
		case err == nil:
			return nil
		case migrate.Refused(err, jsapi.CodeStreamNotFound):
			if r.draft.Previous.Stream(name) != nil {
				r.Out.say("%s: no longer exists; point %d is the last that has it", name, r.draft.Previous.Number)
			}
			return nil
		case ctx.Err() != nil, r.draft.Err() != nil, errors.Is(err, errOtherAccount):
			return err
		case attempt == attempts:
			r.giveUp(name, err)
			return nil
		case isLack:
			since.Below = lacks.Seq
		case errors.Is(err, points.ErrDamaged):
			r.Out.say("%s: is sent anew, because %v", name, err)
			since.Base = nil
		case r.silent[name] && len(r.draft.Problems) > 0: // the run has waited for an election, and a dead server can have many streams
			r.giveUp(name, err)
			return nil
		default:
			sleep(ctx, attemptPause)
		}
	}
}

func (r *run) giveUp(name string, why error) {
	outcome := "is missing"
	if r.draft.Carry(name) {
		outcome = "is as in the point before"
	}

	problem := fmt.Sprintf("%s: NOT BACKED UP, and %s: %v", name, outcome, why)
	r.draft.Problems = append(r.draft.Problems, problem)
	r.Out.say("%s", problem)
}

func (r *run) copyStream(ctx context.Context, name string, since *archive.Since) error {
	from, err := r.Server.Snapshot(ctx, name, since)
	if migrate.Refused(err, jsapi.CodeInvalidJSON) {
		from, err = r.Server.Snapshot(ctx, name, nil)
	}
	if err != nil {
		return err
	}
	defer from.Close()

	to := r.draft.AddStream(name, from.Config)
	defer to.Discard(ctx)
	kept, err := r.keep(ctx, to, from.State.Increment, since)
	if err != nil {
		return err
	}
	from.State.Increment = nil

	var count uint64
	for {
		m, err := from.Next(ctx)
		if err != nil {
			return err
		}
		if m == nil {
			break
		}
		if err := to.Add(ctx, m); err != nil {
			return err
		}
		count++
		r.Out.progress(name, count, from.State.Msgs-kept)
	}

	r.sent += count
	return to.Close(ctx, *from.State, from.Consumers)
}

// keep takes the messages that the server leaves out from the previous point, and returns their number.
func (r *run) keep(ctx context.Context, to *points.StreamWriter, increment *archive.Increment, since *archive.Since) (uint64, error) {
	if increment == nil {
		r.plain = true
		return 0, nil
	}
	if r.draft.Account != "" && r.draft.Account != increment.Account {
		return 0, fmt.Errorf("the backup is of the account %q, and not of %q; %w", r.draft.Account, increment.Account, errOtherAccount)
	}
	r.draft.Account = increment.Account
	to.Base = increment.Base
	if since.Base == nil {
		return 0, nil
	}

	var kept seqset.Set
	if _, err := kept.Decode(increment.Live); err != nil {
		return 0, err
	}
	kept.RemoveRange(increment.After+1, math.MaxUint64)
	return kept.Len(), to.Continue(ctx, &kept)
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
