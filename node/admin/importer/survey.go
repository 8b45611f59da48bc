package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"weir/model/archive"
	"weir/model/header"
	"weir/model/jsapi"
)

// streamsAtOnce is how many streams are worked on at a time. Weir lets an account run that many restores.
const streamsAtOnce = 4

// inParallel calls work for each item, with up to limit calls at a time, and returns one of the errors.
func inParallel[T any](limit int, items []T, work func(i int, item T) error) error {
	errs := make([]error, len(items))
	slots := make(chan struct{}, limit)
	var running sync.WaitGroup
	for i, item := range items {
		slots <- struct{}{}
		running.Go(func() {
			errs[i] = work(i, item)
			<-slots
		})
	}
	running.Wait()
	return cmp.Or(errs...)
}

// survey has the streams of an account at one time, by name. Two of them show whether clients have used it in between.
type survey map[string]view

// survey lists the wanted streams of the source.
func (o *Options) survey(ctx context.Context, withConsumers bool) (survey, error) {
	var views []view
	err := o.sourceAPI().list(ctx, "STREAM.LIST", func(p *page) {
		for _, info := range p.Streams {
			if info != nil && o.wants(info.Config.Name) {
				views = append(views, view{info: info})
			}
		}
	})
	if err != nil {
		return nil, fmt.Errorf("list the streams: %w", err)
	}

	// The entry in the list of a cluster is not a whole info, and counts only the consumers on one server.
	if withConsumers {
		err = inParallel(4*streamsAtOnce, views, func(i int, v view) (err error) {
			if views[i], err = o.sourceAPI().look(ctx, v.info.Config.Name); err != nil {
				return fmt.Errorf("stream %s: %w", v.info.Config.Name, err)
			}
			return nil
		})
	}
	if err != nil {
		return nil, err
	}

	s := survey{}
	for _, v := range views {
		s[v.info.Config.Name] = v
	}
	return s, nil
}

// changes describes what clients have done between two surveys, in a line for each stream. With copies, what mirrors and sources bring counts too.
func (o *Options) changes(ctx context.Context, before, after survey, copies bool) (lines []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if after[name].info == nil {
			lines = append(lines, o.qualified(name)+" was deleted")
		}
	}

	for _, name := range slices.Sorted(maps.Keys(after)) {
		change, err := o.sourceAPI().change(ctx, before[name], after[name], copies)
		if err != nil {
			return nil, fmt.Errorf("stream %s: %w", name, err)
		}
		if change != "" {
			lines = append(lines, o.qualified(name)+" "+change)
		}
	}
	return lines, nil
}

func (a api) change(ctx context.Context, before, after view, copies bool) (string, error) {
	if before.info == nil {
		return "was created", nil
	}

	config, was, is := &after.info.Config, &before.info.State, &after.info.State
	expires := config.MaxAge > 0 || config.AllowMsgTTL || config.AllowMsgSchedules
	switch {
	case !config.Equal(&before.info.Config):
		return "was updated", nil
	case is.LastSeq < was.LastSeq:
		return "has lost its last messages", nil
	case is.LastSeq > was.LastSeq:
		if written, err := a.written(ctx, after.info, was.LastSeq, copies); written || err != nil {
			return "got messages", err
		}
	case is.Msgs != was.Msgs && !expires:
		return "had messages removed", nil
	}

	if before.consumers == nil { // they were not listed
		return "", nil
	}
	for _, name := range slices.Sorted(maps.Keys(after.consumers)) {
		c := after.consumers[name]
		if (copies || !c.Config.Sourcing) && consumerUsed(before.consumers[name], c, expires) {
			return "has the active consumer " + name, nil
		}
	}
	return "", nil
}

// written reports whether a stream has got messages after a sequence, other than those that the target would store by itself as well.
func (a api) written(ctx context.Context, info *streamInfo, after uint64, copies bool) (bool, error) {
	config := &info.Config
	fillsItself := config.AllowMsgSchedules || config.SubjectDeleteMarkerTTL > 0 || len(config.Copied()) > 0
	if !fillsItself && !listensTo(config, readAdvisories...) {
		return true, nil
	}

	s := a.scan(config.Name, [2]uint64{after + 1, info.State.LastSeq})
	for allGone := true; ; allGone = false {
		m, err := s.next(ctx)
		if m == nil {
			return allGone && (copies || !fillsItself), err
		}
		harmless := fromTimer(m) || fromReading(m) || !copies && generated(config, m)
		if !harmless {
			return true, nil
		}
	}
}

// fromTimer reports whether a message is the result of a schedule or a delete marker, or a copy of one.
func fromTimer(m *archive.Message) bool {
	return header.Has(m.Header, header.Scheduler) || header.Has(m.Header, header.MarkerReason)
}

// consumerUsed reports whether a consumer was created, has delivered, or has got an ack. before may be nil.
func consumerUsed(before, after *jsapi.ConsumerInfo, messagesExpire bool) bool {
	switch {
	case after.Config.AckPolicy == jsapi.AckNone && after.Config.Durable == "":
		return false // a watcher keeps its own position
	case before == nil, before.Delivered.Consumer != after.Delivered.Consumer:
		return true
	case before.NumAckPending == after.NumAckPending:
		return false
	case messagesExpire || after.Config.MaxDeliver > 0: // a timer may have ended the wait
		never := new(jsapi.Time)
		return *cmp.Or(before.AckFloor.Last, never) != *cmp.Or(after.AckFloor.Last, never)
	}
	return true
}

// confirmUnchanged reports whether the source still is as it was copied, and says why not.
func (o *Options) confirmUnchanged(ctx context.Context, copied survey, copies bool) bool {
	var lines []string
	now, err := o.survey(ctx, true)
	if err == nil {
		lines, err = o.changes(ctx, copied, now, copies)
	}

	if err != nil {
		fmt.Fprintf(o.Out, "NOT COMPARED: %v; run the import again\n", err)
	}
	for _, line := range lines {
		fmt.Fprintf(o.Out, "DIFFERS: the source is still in use: since the copy was made, %s\n", line)
	}
	return err == nil && len(lines) == 0
}
