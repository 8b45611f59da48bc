// Package importer is `weir import`. It copies the streams of a running server, Weir or nats-server, into another one.
//
// Each stream arrives whole or not at all, with its consumers, their pending acks, and its positions in sources. What clients see of
// it is then compared on both servers, and everything that was not copied, differs or will be delivered twice is named. Buckets and
// object stores are streams.
//
// The source is only read. A stream that the target has is never changed, only compared, so a run can be
// repeated and goes on with the streams that are missing.
//
// Run copies each stream once (copy.go, compare.go). Follow works while the source is in use: follow.go has its rounds, staged.go and
// removals.go keep a hidden copy up to date, and finish.go completes it. Both read servers of any version through contents.go and reader.go,
// and notice clients through survey.go. positions.go and wayback.go see to it that sources go on where they were.
package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/nats-io/nats.go"

	"weir/model/archive/upload"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/node/mqtt/natsmqtt"
)

// Options say what to copy.
type Options struct {
	// From and To are the connections to both servers, each in the account whose streams are meant.
	From, To *nats.Conn
	// FromAPI and ToAPI stand for "$JS.API" on each side, unless they are empty.
	FromAPI, ToAPI string
	// Account names the account in the output. It may be empty.
	Account string
	// Streams are the names of the streams to copy; none: all.
	Streams []string
	// Replicas is the number of replicas that the copies get; 0: as many as the source has, or one on a server on its own.
	Replicas int
	// Out gets the progress.
	Out io.Writer
}

// ErrIncomplete means that something was not copied or differs from the source. The output has the details.
var ErrIncomplete = errors.New("not everything was copied")

func (o *Options) sourceAPI() api { return api{nc: o.From, prefix: o.FromAPI} }
func (o *Options) targetAPI() api { return api{nc: o.To, prefix: o.ToAPI} }

func (o *Options) migration(stream string) *migration {
	return &migration{Options: o, name: stream, source: o.sourceAPI(), target: o.targetAPI()}
}

// wants reports whether a stream is to be copied. The MQTT streams of nats-server only make sense together.
func (o *Options) wants(stream string) bool {
	withMQTT := natsmqtt.Owns(stream) && slices.ContainsFunc(o.Streams, natsmqtt.Owns)
	return len(o.Streams) == 0 || slices.Contains(o.Streams, stream) || withMQTT
}

// qualified returns the name of a stream for the output.
func (o *Options) qualified(stream string) string {
	if o.Account == "" {
		return stream
	}
	return o.Account + " > " + stream
}

// wrap adds the account to an error.
func (o *Options) wrap(err error) error {
	if o.Account == "" {
		return err
	}
	return fmt.Errorf("%s: %w", o.Account, err)
}

// Run copies the streams of accounts that are not in use. out gets the result.
func Run(ctx context.Context, accounts []*Options, out io.Writer) error {
	good, total := 0, 0
	copied := make([]survey, len(accounts))
	for i, o := range accounts {
		streams, arrived, err := o.copyAll(ctx)
		if err != nil {
			return o.wrap(err)
		}
		copied[i] = streams
		good += arrived
		total += len(streams)
	}

	// A client may have used one stream while the later ones were copied.
	unchanged := true
	for i, o := range accounts {
		unchanged = o.confirmUnchanged(ctx, copied[i], false) && unchanged
	}
	return conclude(out, good, total, unchanged)
}

// copyAll returns the streams as they were compared, and how many of them have arrived.
func (o *Options) copyAll(ctx context.Context) (streams survey, good int, err error) {
	if streams, err = o.survey(ctx, false); err != nil {
		return nil, 0, err
	}
	names, err := o.plan(ctx, streams)
	if err != nil {
		return nil, 0, err
	}

	if len(names) > 0 {
		if back, _ := o.targetAPI().isNATSServer(ctx, names[0]); back {
			fmt.Fprintln(o.Out, `The streams get new identities, so sources on leaf nodes would copy them again: see "Going back" in weir help migrating`)
		}
	}

	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return nil, 0, err
		}
		m := o.migration(name)
		if natsmqtt.Owns(name) {
			if m.compared, err = m.source.look(ctx, name); err != nil {
				return nil, 0, fmt.Errorf("stream %s: %w", name, err)
			}
		} else if m.run(ctx) {
			good++
		}
		if m.compared.info != nil {
			streams[name] = m.compared
		}
	}
	return streams, good + o.convertMQTT(ctx, streams), nil
}

func conclude(out io.Writer, good, total int, unchanged bool) error {
	fmt.Fprintf(out, "%d of %d streams copied and compared\n", good, total)
	if good < total || !unchanged {
		return ErrIncomplete
	}
	return nil
}

// plan checks what is asked for, and returns the streams in the order of copying.
func (o *Options) plan(ctx context.Context, streams survey) ([]string, error) {
	if err := o.targetAPI().call(ctx, "INFO", struct{}{}, &struct{}{}); err != nil {
		return nil, fmt.Errorf("the JetStream API of the target: %w", err)
	}

	names := slices.Sorted(maps.Keys(streams))
	if len(names) > 0 && o.isOneStream(ctx, names[0]) {
		return nil, errors.New("source and target are the same account of the same server or cluster; name another one with --to")
	}

	for _, name := range o.Streams {
		if streams[name].info == nil {
			return nil, fmt.Errorf("the source has no stream %q", name)
		}
	}

	// The order also suits the reading. Were a work queue read after its copy, a message could move on in between, and be in neither.
	var configs []*jsapi.StreamConfig
	for _, name := range names {
		configs = append(configs, &streams[name].info.Config)
	}
	return upload.Order(configs), nil
}

// isOneStream reports whether both sides reach the same stream. Addresses and names cannot tell, but a copy has its own time of creation.
func (o *Options) isOneStream(ctx context.Context, name string) bool {
	to, err := o.targetAPI().info(ctx, name)
	if err != nil {
		return false
	}
	from, err := o.sourceAPI().info(ctx, name)
	return err == nil && from.Created == to.Created
}

// migration is the work on one stream.
type migration struct {
	*Options
	name           string
	source, target api
	// replace allows deleting a stream of that name at the target.
	replace bool
	// replaceLost asks the target to put the restored stream in place of a lost one.
	replaceLost bool
	// deleted says that a stream of the target was deleted to free the name.
	deleted bool
	// stage is set if the stream at the target is staged.
	stage *jsapi.StageRequest
	// compared is the source as it was compared.
	compared view
}

func (m *migration) say(format string, args ...any) {
	fmt.Fprintf(m.Out, "%s: %s\n", m.qualified(m.name), fmt.Sprintf(format, args...))
}

// run copies the stream unless the target has it, compares, and reports whether all is well.
func (m *migration) run(ctx context.Context) bool {
	var sent *manifest
	_, err := m.target.info(ctx, m.name)
	if refused(err, jsapi.CodeStreamNotFound) || err == nil && m.name == mqtt.StreamName && m.target.discardExpendableSessions(ctx) {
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
	return m.report(c)
}

// report prints the outcome of a comparison, and reports whether all is well.
func (m *migration) report(c *comparison) bool {
	for _, note := range c.notes {
		m.say("%s", note)
	}
	for _, problem := range c.problems {
		m.say("DIFFERS: %s", problem)
	}
	switch {
	case len(c.problems) > 0 && c.sent == nil:
		m.say("NOT COPIED: there is a stream of that name already; to copy it anew, delete it there")
	case len(c.problems) > 0:
		m.say("was copied with these differences; to copy it anew, delete it there")
	case c.sent == nil:
		m.say("was there already: %d messages and %d consumers, compared", c.equal, c.consumers)
	default:
		m.say("%d messages and %d consumers, compared", c.equal, c.consumers)
	}
	return len(c.problems) == 0
}
