// Package migrate copies the streams of a running server, Weir or nats-server, into another one.
//
// Each stream arrives whole or not at all, with its consumers, their pending acks, and its positions in sources. What clients see of
// it is then compared on both servers, and everything that was not copied, differs or will be delivered twice is named. Buckets and
// object stores are streams.
//
// The source is only read, and may be in use meanwhile. A stream that the target has is never changed, only compared, so a run can be
// repeated and goes on with the streams that are missing.
package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/nats-io/nats.go"

	"weir/model/jsapi"
)

// Options say what to copy.
type Options struct {
	// From and To are the connections to both servers, each in the account whose streams are meant.
	From, To *nats.Conn
	// Streams are the names of the streams to copy; none: all.
	Streams []string
	// Replicas is the number of replicas that the copies get; 0: as many as the source has, or one on a server on its own.
	Replicas int
	// Out gets the progress.
	Out io.Writer
}

// ErrIncomplete means that something was not copied or differs from the source. The output has the details.
var ErrIncomplete = errors.New("not everything was copied")

// Run copies the streams.
func Run(ctx context.Context, o *Options) error {
	all, err := api{nc: o.From}.streams(ctx)
	if err != nil {
		return fmt.Errorf("list the streams: %w", err)
	}
	names, err := choose(all, o.Streams)
	if err != nil {
		return err
	}
	good := 0
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		m := migration{Options: o, name: name, source: api{nc: o.From}, target: api{nc: o.To}}
		if m.run(ctx) {
			good++
		}
	}
	fmt.Fprintf(o.Out, "%d of %d streams copied and compared\n", good, len(names))
	if good < len(names) {
		return ErrIncomplete
	}
	return nil
}

// choose returns the names of the wanted streams, or of all, each behind those that it copies. In the other order, a message could leave
// a work queue after the stream that it goes to was copied, and be in neither.
func choose(all []*jsapi.StreamConfig, wanted []string) ([]string, error) {
	left := map[string]*jsapi.StreamConfig{}
	for _, config := range all {
		if len(wanted) == 0 || slices.Contains(wanted, config.Name) {
			left[config.Name] = config
		}
	}
	for _, name := range wanted {
		if left[name] == nil {
			return nil, fmt.Errorf("the source has no stream %q", name)
		}
	}
	var names []string
	var add func(name string)
	add = func(name string) {
		config := left[name]
		if config == nil {
			return
		}
		delete(left, name)
		for _, origin := range config.Origins() {
			add(origin.Name)
		}
		names = append(names, name)
	}
	for _, config := range all {
		add(config.Name)
	}
	return names, nil
}

// migration is the work on one stream.
type migration struct {
	*Options
	name           string
	source, target api
	// replace allows deleting a stream of that name at the target.
	replace bool
	// deleted says that a stream of the target was deleted to free the name.
	deleted bool
}

func (m *migration) say(format string, args ...any) {
	fmt.Fprintf(m.Out, "%s: %s\n", m.name, fmt.Sprintf(format, args...))
}

// run copies the stream unless the target has it, compares, and reports whether all is well.
func (m *migration) run(ctx context.Context) bool {
	var sent *manifest
	_, err := m.target.info(ctx, m.name)
	if refused(err, jsapi.CodeStreamNotFound) {
		sent, err = m.copy(ctx)
	}
	if err != nil {
		m.say("NOT COPIED: %v", err)
		return false
	}
	c, err := m.compare(ctx, sent)
	if err != nil {
		m.say("NOT COMPARED: %v; run the import again", err)
		return false
	}
	for _, note := range c.notes {
		m.say("%s", note)
	}
	for _, problem := range c.problems {
		m.say("DIFFERS: %s", problem)
	}
	switch {
	case len(c.problems) > 0 && sent == nil:
		m.say("NOT COPIED: there is a stream of that name already; to copy it anew, delete it there")
	case len(c.problems) > 0:
		m.say("was copied with these differences; to copy it anew, delete it there")
	case sent == nil:
		m.say("was there already: %d messages and %d consumers, compared", c.equal, c.consumers)
	default:
		m.say("%d messages and %d consumers, compared", c.equal, c.consumers)
	}
	return len(c.problems) == 0
}
