// Package backup moves the streams of an account between a server and a repository of package points.
//
// run.go makes one point: origin.go checks whose streams it sees, moment.go gets them a common moment, order.go says which wait for
// which, and save.go copies each. schedule.go repeats that, deletes old points and exports the age of the last, and repair.go replaces an
// index that the deletion could not read.
// restore.go brings streams back, with the changes of rename.go and settings.go, and offline.go has what needs no server.
// missing.go undoes a purge.
package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"weir/model/jsapi"
	"weir/node/admin/blob"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// Options say how to make a point.
type Options struct {
	Server importer.Client
	// Keep is how far back a restore has to reach; 0 keeps all points.
	Keep time.Duration
	// Full sends all messages, so that the point shares nothing with earlier ones.
	Full bool
	// SameOrigin takes the server for the origin of all earlier points.
	SameOrigin bool
	// Unencrypted allows a new backup without a key of a server that encrypts its data.
	Unencrypted bool
	// Serial asks for one stream after another, so that a simulated run replays.
	Serial bool
	Out    *Output

	// suspects are the streams with an index that a collection could not read. anew are those of which a run sends all messages.
	suspects, anew []string

	// Tests set a clock.
	now func() time.Time
}

func (o *Options) clock() time.Time {
	if o.now != nil {
		return o.now()
	}
	return time.Now()
}

// ErrIncomplete means that some streams have failed, and the others not. The output has the details.
var ErrIncomplete = errors.New("not all streams have succeeded")

const (
	// attempts is how often a run asks for a stream. The pauses between them outlast an election.
	attempts     = 3
	attemptPause = 2 * time.Second

	// So many infos are asked for, streams saved, and archives received at a time. A server that has several accounts sends four
	// archives for each, and each takes the memory of a segment here.
	parallelInfos     = 256
	parallelStreams   = 8
	parallelDownloads = 3
)

// run is the making of one point.
type run struct {
	*Options
	repository *points.Repository
	draft      *points.Draft
	// tasks are sorted by name.
	tasks  []*task
	moment moment
	// infos, savers and downloads hold a token for each that is under way.
	infos, savers, downloads chan struct{}
	// sent counts the messages that came from the server.
	sent atomic.Uint64
	// plain is set if the server knows no increments.
	plain atomic.Bool
}

// runAndCollect makes a point, and deletes those that have expired. A stream that cannot be read stays as the previous point has it, and
// the error is then ErrIncomplete.
func runAndCollect(ctx context.Context, repository *points.Repository, o *Options) error {
	retention, err := makePoint(ctx, repository, o)
	unread, collectErr := o.collect(ctx, repository, retention)
	o.suspect(unread)

	var repairErr error
	if madePoint := err == nil || errors.Is(err, ErrIncomplete); madePoint {
		repairErr = o.repair(ctx, repository)
	}
	return errors.Join(err, collectErr, repairErr)
}

// collect deletes the expired points. It returns, also with an error, the streams with an index that it could not read.
func (o *Options) collect(ctx context.Context, repository *points.Repository, retention points.Retention) (unread []string, _ error) {
	kept, err := repository.Collect(ctx, retention)
	for _, k := range kept {
		o.Out.say("NOT DELETED: %s; a later run tries again, and `weir backup verify` shows whether the damage lasts", k.Text)
		if k.Stream != "" {
			unread = append(unread, k.Stream)
		}
	}
	if err != nil {
		return unread, fmt.Errorf("old points could not be deleted: %w", err)
	}
	return unread, nil
}

// makePoint makes a point, and a second one if the first has lost its moment. It returns, also with an error, the retention to apply
// afterwards.
func makePoint(ctx context.Context, repository *points.Repository, o *Options) (points.Retention, error) {
	first, err := makeOnePoint(ctx, repository, o)
	if !errors.Is(err, errMomentLost) && !errors.Is(err, errRemovedMeanwhile) {
		return first, err
	}

	// The second point has only the latest changes to download, so it needs its moment for a shorter time.
	o.Out.say("another point follows at once")
	again := *o
	again.Full, again.anew = false, nil
	second, err := makeOnePoint(ctx, repository, &again)
	o.suspects = again.suspects

	// Some accounts delete streams all the time, and no server can keep those for a backup. If that failed their runs,
	// their operators could do nothing about it, and would overlook the real failures.
	if errors.Is(err, errRemovedMeanwhile) && !errors.Is(err, ErrIncomplete) {
		return first, nil
	}
	if err != nil {
		return first, err // which keeps the first point too
	}
	return second, nil
}

// makeOnePoint is makePoint without the second point. It deletes points itself only to make room.
func makeOnePoint(ctx context.Context, repository *points.Repository, o *Options) (retention points.Retention, _ error) {
	defer o.Out.clear()

	var first uint64
	for attempt := 1; ; attempt++ {
		draft, err := repository.Begin(ctx, o.clock())
		if err != nil {
			return retention, err
		}
		if attempt == 1 {
			first = draft.Number
		}
		if o.Full && draft.LastFull >= first && !draft.Full() {
			o.Out.say("the other writer was first, and has sent all messages for point %d", draft.LastFull)
			return retention, nil
		}

		r := &run{Options: o, repository: repository, draft: draft, infos: make(chan struct{}, parallelInfos)}
		r.savers, r.downloads = make(chan struct{}, parallelStreams), make(chan struct{}, parallelDownloads)
		err = r.write(ctx)
		draft.Discard(ctx)

		switch isFull := errors.Is(err, blob.ErrFull); {
		case err == nil, errors.Is(err, ErrIncomplete), errors.Is(err, errRemovedMeanwhile):
			return r.retention(), err
		case errors.Is(err, errNothingToSave):
			o.Out.say("NO POINT: %v, so point %d stays the newest and none expires; --same-origin makes an empty one", errNothingToSave, draft.Number-1)
			return retention, err
		case isFull && attempt == 1 && o.Keep > 0:
			o.Out.say("%s is full; the expired points are deleted first", repository)
			unread, failed := o.collect(ctx, repository, r.retention())
			o.suspect(unread)
			if failed != nil {
				return retention, errors.Join(err, failed)
			}
		case isFull && draft.Origin.First > 0:
			return retention, fmt.Errorf("%w; add space, or pass a shorter --keep, with --same-origin for the points before %d", err, draft.Origin.First)
		case isFull:
			return retention, fmt.Errorf("%w; add space, or pass a shorter --keep", err)
		case !draft.Full() || attempt == attempts || !r.overtaken(ctx):
			return retention, err
		}
	}
}

// overtaken reports whether the number of the draft is taken.
func (r *run) overtaken(ctx context.Context) bool {
	_, err := r.repository.Manifest(ctx, r.draft.Number)
	return err == nil
}

// retention lets a point expire only if the server's clock agrees.
func (r *run) retention() points.Retention {
	retention := r.draft.Retention(r.clock(), r.Keep)
	for _, t := range r.tasks {
		if t.info.TimeStamp == 0 {
			continue
		}
		if now := time.Unix(0, int64(t.info.TimeStamp)).Add(time.Since(t.asked)); now.Before(retention.Now) {
			retention.Now = now
		}
		break
	}
	return retention
}

func (r *run) write(ctx context.Context) error {
	if err := r.survey(ctx); err != nil {
		return fmt.Errorf("list the streams: %w", err)
	}
	err := r.checkOrigin(ctx)
	if err == nil && r.Full {
		err = r.draft.MakeFull(ctx)
	}
	if err == nil {
		err = r.saveAll(ctx)
	}
	if err != nil {
		return fmt.Errorf("no point was made: %w", err)
	}

	if err := r.draft.Commit(ctx, r.clock()); err != nil {
		return err
	}
	if r.plain.Load() {
		r.Out.say("this server sends all messages each time; a current Weir sends only the new ones")
	}
	if slices.Contains(r.draft.ClockSteps, r.draft.Number) {
		r.Out.say("the point before has a later date, so one of the two clocks was wrong; --at goes by the dates, and --point does not")
	}
	r.Out.say("%s; wrote %d messages, %s", describe(&r.draft.Point), r.sent.Load(), size(r.draft.Written))
	r.Out.sayApart(&r.draft.Point)

	var incomplete error
	if len(r.draft.Problems) > 0 {
		incomplete = ErrIncomplete
	}
	switch {
	case r.draft.Apart == "" || r.moment.state == momentUnsupported:
		return incomplete
	case r.onlyRemovals():
		return errors.Join(incomplete, errRemovedMeanwhile)
	default:
		return errMomentLost
	}
}

func (r *run) saveAll(ctx context.Context) error {
	endMoment := r.beginMoment(ctx)
	defer endMoment()

	order(r.tasks)
	for i := 1; r.Serial && i < len(r.tasks); i++ {
		r.tasks[i].follow(r.tasks[i-1])
	}

	group, ctx := errgroup.WithContext(ctx)
	for _, t := range r.tasks {
		group.Go(func() error {
			defer close(t.done)
			for _, earlier := range t.after {
				<-earlier.done
			}
			return r.save(ctx, t)
		})
	}
	err := group.Wait()

	r.draft.Apart = r.whyApart()
	for _, t := range r.tasks {
		if t.account != "" {
			r.draft.Account = t.account
		}
		if t.problem != "" {
			r.draft.Problems = append(r.draft.Problems, t.problem)
		}
	}
	return err
}

// streamNames lists the streams of the account, also those without a leader.
func (r *run) streamNames(ctx context.Context) (names []string, _ error) {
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
	slices.Sort(names)
	return slices.Compact(names), nil
}

// survey makes a task for each stream of the account, and for some that no longer exist.
func (r *run) survey(ctx context.Context) error {
	names, err := r.streamNames(ctx)
	if err != nil {
		return err
	}

	// A deletion between two pages hides another stream.
	if r.draft.Previous != nil {
		for i := range r.draft.Previous.Streams {
			names = append(names, r.draft.Previous.Streams[i].Name)
		}
	}
	slices.Sort(names)

	var group errgroup.Group
	if r.Serial {
		group.SetLimit(1)
	}
	for _, name := range slices.Compact(names) {
		t := newTask(name)
		r.tasks = append(r.tasks, t)
		group.Go(func() error {
			r.ask(ctx, t)
			return ctx.Err()
		})
	}
	return group.Wait()
}

// ask gets the info of a stream. Without one, the configuration is that of the previous point.
func (r *run) ask(ctx context.Context, t *task) {
	defer acquire(r.infos)()

	t.asked = time.Now()
	if t.info, t.infoErr = streamInfo(ctx, r.Server, t.name); t.infoErr != nil {
		t.info.Config = *configOf(t.name, r.draft.Previous.Stream(t.name))
	}
}

// acquire waits for room among tokens. release may be called more than once.
func acquire(tokens chan struct{}) (release func()) {
	tokens <- struct{}{}
	return sync.OnceFunc(func() { <-tokens })
}

func streamInfo(ctx context.Context, server importer.Client, name string) (*jsapi.StreamInfo, error) {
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

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
