package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weir/model/archive/upload"
	"weir/model/mqtt"
	"weir/node/mqtt/natsmqtt"
)

const (
	// roundEvery and switchRoundEvery are the pauses between two rounds, before and after the operator's word.
	roundEvery       = 500 * time.Millisecond
	switchRoundEvery = 100 * time.Millisecond
	// switchPatience is how long rounds may keep failing while clients wait.
	switchPatience = 30 * time.Second
)

// Following says what Follow copies, and when it ends.
type Following struct {
	// Accounts must have an Out that is safe for concurrent use.
	Accounts []*Options
	// Switch is closed at the operator's word.
	Switch <-chan struct{}
	// Idle is how long the source must then be unused.
	Idle time.Duration
	// Out gets the lines that concern all accounts.
	Out io.Writer
}

// Follow keeps hidden copies of the streams up to date while the source serves. After the operator's word it waits until the source is
// idle, and then completes, shows and compares them. If it ends before that, the copies stay for the next call.
func Follow(ctx context.Context, o *Following) error {
	f := &follower{Following: o, said: map[string]time.Time{}}
	for _, options := range o.Accounts {
		a := &account{Options: options, copies: map[string]*staged{}}
		if err := a.check(ctx); err != nil {
			return a.wrap(err)
		}
		f.accounts = append(f.accounts, a)
	}

	reporting, stop := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() { f.showLag(reporting) })
	f.keepUp(ctx)
	err := f.awaitIdle(ctx)
	stop()
	reporter.Wait()

	if err != nil {
		return fmt.Errorf("not switched: %w. The source is as it was. The same command goes on with the copies, and --discard deletes them", err)
	}
	return f.finish(ctx)
}

// follower works in rounds: it lists the streams of the source, and updates the copies of those that have changed.
type follower struct {
	*Following
	accounts []*account
	// tasks are those of the present round, and copiedAt is the start of the last one that succeeded.
	tasks    atomic.Pointer[[]task]
	copiedAt atomic.Pointer[time.Time]
	// said has the times of recent lines that each round would repeat.
	said map[string]time.Time
}

// account is the part of a follower for one account.
type account struct {
	*Options
	// streams are those of the source in the last round.
	streams survey
	copies  map[string]*staged
}

// task is a copy with the stream that it is to equal.
type task struct {
	copy   *staged
	source view
}

// check finds what no further round would mend.
func (a *account) check(ctx context.Context) error {
	streams, err := a.survey(ctx, false)
	if err != nil {
		return err
	}
	names, err := a.plan(ctx, streams)
	if err != nil {
		return err
	}

	labels, err := a.targetAPI().stagedLabels(ctx)
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if a.wants(name) && !slices.Contains(names, name) {
			a.migration(name).say("is not at the source, but the target has an unfinished copy; --discard with --stream deletes that")
		}
	}
	return err
}

// refresh lists both sides, and returns the tasks for a round.
func (a *account) refresh(ctx context.Context, withConsumers bool) (tasks []task, err error) {
	labels, err := a.targetAPI().stagedLabels(ctx)
	if err != nil {
		return nil, err
	}
	streams, err := a.survey(ctx, withConsumers)
	if err != nil {
		return nil, err
	}
	a.streams = streams

	for name := range streams {
		// Sessions are one table, which is copied at the switch.
		if a.copies[name] == nil && name != mqtt.StreamName && !natsmqtt.Owns(name) {
			a.copies[name] = &staged{migration: a.migration(name), overwritten: map[string]bool{}}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(a.copies)) {
		s := a.copies[name]
		s.label = labels[name]
		if v, exists := streams[name]; exists {
			s.end.Store(v.info.State.LastSeq)
			tasks = append(tasks, task{s, v})
			continue
		}

		if s.label != "" {
			if err := s.discard(ctx, "since the stream was deleted"); err != nil {
				return nil, err
			}
		}
		delete(a.copies, name)
	}
	return tasks, nil
}

// round updates all copies, and reports whether each equals its stream as the round has listed it.
func (f *follower) round(ctx context.Context, switching bool) (equal bool, err error) {
	began := time.Now()
	var tasks []task
	for _, a := range f.accounts {
		more, err := a.refresh(ctx, switching)
		if err != nil {
			return false, a.wrap(err)
		}
		tasks = append(tasks, more...)
	}
	f.tasks.Store(&tasks)

	err = inParallel(streamsAtOnce, tasks, func(_ int, t task) error {
		if err := t.copy.update(ctx, t.source.info, switching); err != nil {
			return fmt.Errorf("%s: %w", t.copy.qualified(t.copy.name), err)
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	f.copiedAt.Store(&began)

	behind := func(t task) bool { return !t.copy.equal && !t.copy.visible }
	return !slices.ContainsFunc(tasks, behind), nil
}

// keepUp runs rounds until the operator's word.
func (f *follower) keepUp(ctx context.Context) {
	var previous time.Duration
	for invited := false; ctx.Err() == nil; {
		began := time.Now()
		_, err := f.round(ctx, false)
		took := time.Since(began)
		if err != nil && ctx.Err() == nil {
			f.sayRarely(fmt.Sprintf("%v; trying again", err))
		}

		select {
		case <-ctx.Done():
			return
		case <-f.Switch:
			return
		case <-time.After(roundEvery):
		}

		// With many streams or a slow link, the lag never gets short. It only stops falling.
		steady := took <= previous && took > previous*3/4
		previous = took
		if err == nil && !invited && (took < progressEvery || steady) {
			invited = true
			fmt.Fprintf(f.Out, "Caught up, %.1fs behind. To move, stop the clients of the source, and then type \"switch\".\n", took.Seconds())
		}
	}
}

// awaitIdle runs rounds until the copies equal a source that clients have left alone for f.Idle.
func (f *follower) awaitIdle(ctx context.Context) error {
	before := make([]survey, len(f.accounts))
	for _, a := range f.accounts {
		for _, s := range a.copies {
			s.equal = false // the target may have lost a memory stream
		}
	}

	var usedAt, failingSince time.Time
	for ; ctx.Err() == nil; sleep(ctx, switchRoundEvery) {
		began := time.Now()
		equal, err := f.round(ctx, true)
		used := false
		if err == nil {
			used, err = f.usedSince(ctx, before)
		}

		if err != nil {
			failingSince = cmp.Or(failingSince, time.Now())
			if time.Since(failingSince) >= switchPatience {
				return err
			}
			f.sayRarely(fmt.Sprintf("%v; trying again", err))
			usedAt = time.Now()
			continue
		}
		failingSince = time.Time{}

		if used {
			usedAt = time.Now()
		}
		if equal && began.Sub(usedAt) >= f.Idle {
			return nil
		}
	}
	return errors.New("interrupted")
}

// usedSince reports whether the source may have been used since earlier surveys, and replaces these by the latest ones.
func (f *follower) usedSince(ctx context.Context, before []survey) (used bool, err error) {
	for i, a := range f.accounts {
		var changes []string
		if before[i] != nil {
			if changes, err = a.changes(ctx, before[i], a.streams, true); err != nil {
				return false, a.wrap(err)
			}
		}
		for _, change := range changes {
			f.sayRarely("Waiting for the clients of the source to stop: " + change)
		}

		used = used || before[i] == nil || len(changes) > 0
		before[i] = a.streams
	}
	return used, nil
}

// finish makes the copies of the last round visible.
func (f *follower) finish(ctx context.Context) error {
	var good atomic.Int64
	count := func(well bool) {
		if well {
			good.Add(1)
		}
	}

	var first, others []task
	for _, t := range *f.tasks.Load() {
		if upload.TakesDeadLetters(&t.source.info.Config) {
			first = append(first, t)
		} else {
			others = append(others, t)
		}
	}
	for _, tasks := range [][]task{first, others} {
		_ = inParallel(streamsAtOnce, tasks, func(_ int, t task) error { // each reports its own errors
			if t.copy.visible {
				count(t.copy.run(ctx))
			} else {
				count(t.copy.finish(ctx, t.source))
			}
			return nil
		})
	}

	total := 0
	for _, a := range f.accounts {
		total += len(a.streams)
		good.Add(int64(a.convertMQTT(ctx, a.streams)))
		if a.streams[mqtt.StreamName].info != nil {
			count(a.migration(mqtt.StreamName).run(ctx))
		}
	}

	unchanged := true
	for _, a := range f.accounts {
		unchanged = a.confirmUnchanged(ctx, a.streams, true) && unchanged
	}
	return conclude(f.Out, int(good.Load()), total, unchanged)
}

func (f *follower) sayRarely(line string) {
	maps.DeleteFunc(f.said, func(_ string, at time.Time) bool { return time.Since(at) > 5*progressEvery })
	if _, recent := f.said[line]; !recent {
		f.said[line] = time.Now()
		fmt.Fprintln(f.Out, line)
	}
}

// showLag prints how far the copies are behind, whenever that changes.
func (f *follower) showLag(ctx context.Context) {
	for shown := ""; sleep(ctx, progressEvery); {
		tasks := f.tasks.Load()
		if tasks == nil {
			continue
		}

		var sequences, streams uint64
		for _, t := range *tasks {
			if sent, end := t.copy.sent.Load(), t.copy.end.Load(); sent < end {
				sequences += end - sent
				streams++
			}
		}

		line := "catching up"
		if at := f.copiedAt.Load(); at != nil {
			line = fmt.Sprintf("lag under %v", time.Since(*at).Truncate(time.Second)+time.Second)
		}
		if streams > 0 {
			line += fmt.Sprintf(": %d sequences to go in %d of %d streams", sequences, streams, len(*tasks))
		}
		if line != shown {
			shown = line
			fmt.Fprintln(f.Out, line)
		}
	}
}

// sleep waits, and reports whether ctx has lasted that long.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
