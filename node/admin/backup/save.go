package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// task is the saving of one stream in one run.
type task struct {
	name string
	// info or infoErr is the answer to a request at the time asked.
	info    *jsapi.StreamInfo
	infoErr error
	asked   time.Time

	// after are the tasks that have to be done first. endsWith, if set, is the one among them beyond which a mirror is not saved.
	after    []*task
	endsWith *task
	done     chan struct{}

	// listed says that the stream existed just after the run's moment.
	listed bool
	// deviation says whether the point has the stream's state at that moment.
	deviation deviation

	// The outcome: the state that was saved and its account, or a problem.
	saved            *jsapi.StreamState
	account, problem string
}

func newTask(name string) *task { return &task{name: name, done: make(chan struct{})} }

func leaderless(err error) bool {
	return importer.Refused(err, jsapi.CodeStreamOffline) || importer.Refused(err, jsapi.CodeClusterNotAvail)
}

// save adds a stream to the draft, or notes its problem. It returns only errors that end the run.
func (r *run) save(ctx context.Context, t *task) error {
	// A stream without a leader waits for an election apart, so that it takes no other's turn, and not in run after run.
	if leaderless(t.infoErr) && !r.draft.Previous.Failed(t.name) {
		sleep(ctx, attemptPause-time.Since(t.asked)) // a Weir has waited before it answered
		r.ask(ctx, t)
	}
	if leaderless(t.infoErr) {
		r.giveUp(t, t.infoErr)
		return nil
	}

	defer acquire(r.savers)()
	since, err := r.base(ctx, t.name)
	if err != nil {
		return err
	}

	for attempt := 1; ; attempt++ {
		err := r.copyStream(ctx, t, &since)
		lacks, isLack := errors.AsType[*points.LacksError](err)
		switch {
		case err == nil:
			return nil
		case importer.Refused(err, jsapi.CodeStreamNotFound):
			if r.draft.Previous.Stream(t.name) != nil {
				r.Out.say("%s: no longer exists; point %d is the last that has it", t.name, r.draft.Previous.Number)
			}
			return nil
		case refusedFor(err, archive.OnlyLinks):
			// The stream is not carried over from the previous point, whose sessions have all ended since.
			r.Out.say("%s: is left out, because this user may not read it, and %s", t.name, archive.OnlyLinks)
			return nil
		case r.draft.Err() != nil:
			return r.draft.Err()
		case ctx.Err() != nil, errors.Is(err, errOtherAccount):
			return err
		case attempt == attempts:
			r.giveUp(t, err)
			return nil
		case isLack:
			since.Below = lacks.Seq
		case errors.Is(err, points.ErrDamaged):
			r.Out.say("%s: is sent anew, because %v", t.name, err)
			since.Base = nil
		default:
			sleep(ctx, attemptPause)
		}
	}
}

// base returns which messages of a stream the repository has.
func (r *run) base(ctx context.Context, name string) (since archive.Since, _ error) {
	previous := r.draft.Previous.Stream(name)
	if previous == nil || previous.Base == nil || r.draft.Full() || slices.Contains(r.anew, name) {
		return since, ctx.Err()
	}
	since = archive.Since{Base: previous.Base, Below: previous.Below}

	from, err := r.draft.Audit(ctx, name)
	switch {
	case errors.Is(err, points.ErrDamaged):
		r.Out.say("%s: is sent again from sequence %d, because %v", name, from, err)
		since.Below = from
		if from == 1 {
			since.Base = nil
		}
	case err != nil && ctx.Err() == nil: // that is no reason to leave the new messages unsaved
		r.Out.say("%s: its earlier objects could not be checked: %v", name, err)
	}
	return since, ctx.Err()
}

func (r *run) giveUp(t *task, why error) {
	outcome := "is missing"
	if r.draft.Carry(t.name) {
		outcome = "is as in the point before"
	}

	t.deviation = noDeviation // it is not saved at all, and another point would not help
	t.problem = fmt.Sprintf("%s: NOT BACKED UP, and %s: %v", t.name, outcome, why)
	r.Out.say("%s", t.problem)
}

// smallDownloadBytes is how much a stream may hold in memory after it has let the next download begin.
const smallDownloadBytes = 1 << 20

func (r *run) copyStream(ctx context.Context, t *task, since *archive.Since) error {
	release := acquire(r.downloads)
	defer release()
	from, err := r.snapshot(ctx, t, since)
	if err != nil {
		return err
	}
	defer from.Close()

	to := r.draft.AddStream(t.name, from.Config)
	defer to.Discard()
	kept, err := r.keep(ctx, t, to, from.State.Increment, since)
	if err != nil {
		return err
	}
	from.State.Increment, to.Created = nil, int64(t.info.Created)

	end := t.end()
	var received, count uint64
	var bytes int
	for {
		m, err := from.Next(ctx)
		if err != nil {
			return err
		}
		if m == nil {
			break
		}
		received++
		if !end.includes(m) {
			continue
		}
		if err := to.Add(ctx, m); err != nil {
			return err
		}
		count++
		bytes += len(m.Subject) + len(m.Header) + len(m.Payload)
		r.Out.progress(t.name, count, from.State.Msgs-kept)
	}
	if bytes < smallDownloadBytes {
		release()
	}

	if announced := from.State.Msgs; kept+received < announced {
		r.Out.say("%s: %d of its %d messages were removed during the backup, and are left out", t.name, announced-kept-received, announced)
		t.deviation = max(t.deviation, deleted) // of the servers with moments, only Weir 0.14.0 leaves out erased messages
	}

	to.Below = end.trim(from.State, from.Consumers)
	if err := to.Close(ctx, *from.State, from.Consumers); err != nil {
		return err
	}
	r.sent.Add(count)
	t.saved = new(from.State.StreamState)
	return nil
}

// keep takes the messages that the server leaves out from the previous point, and returns their number.
func (r *run) keep(ctx context.Context, t *task, to *points.StreamWriter, increment *archive.Increment, since *archive.Since) (uint64, error) {
	if increment == nil {
		r.plain.Store(true)
		return 0, nil
	}
	if err := r.checkAccount(increment.Account); err != nil {
		return 0, err
	}
	t.account, to.Base = increment.Account, increment.Base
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
