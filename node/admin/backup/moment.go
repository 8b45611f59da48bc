package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/jsapi"
	"weir/node/admin/importer"
)

// A run asks the servers for a moment of the whole account, and then downloads each stream as it was at that moment. If the servers no
// longer have that state, the stream is saved late, that is, as it is at the time of its download. The point then says so.

const (
	// keepInterval is how often a run tells the servers that it still needs its moment. They wait for a minute.
	keepInterval = 10 * time.Second
	// A run asks again about every busyPause while the account rests from another moment. busyPatience outlasts the longest rest.
	busyPause    = 200 * time.Millisecond
	busyPatience = 30 * time.Second
)

// errMomentLost is the outcome of a point that has lost its moment. Users see it only if that has happened to two points in a row.
var errMomentLost = fmt.Errorf("%w in keeping their common moment, in two points in a row; both points are kept, and the logs of the servers "+
	"show whether leaders have changed or room was short", ErrIncomplete)

// errRemovedMeanwhile is the outcome of a point that has lost its moment only because clients have deleted streams.
var errRemovedMeanwhile = errors.New("clients have removed data before it was saved")

//go:generate go tool stringer -type=momentState,deviation -output=enum_string.go

// deviation is why a point lacks the state that a stream had at the moment. Later values are graver.
type deviation uint8

const (
	// noDeviation: the stream is saved as it was at the moment, or has a problem of its own.
	noDeviation deviation = iota
	// deleted: the stream was deleted before it could be saved, even if another has taken its name, or it is saved late because it copies
	// from such a stream.
	deleted
	// late: the stream is saved late for any other reason.
	late
)

// momentState is what has come of the request for a moment.
type momentState uint8

const (
	// momentFailed: the servers have not given one, or there was no stream to ask.
	momentFailed momentState = iota
	// momentUnsupported: the servers are nats-server or an earlier Weir, or their upgrade is not finalized.
	momentUnsupported
	// momentUncertain: streams were created or deleted just then, so the run does not know all streams of the moment.
	momentUncertain
	// momentBegun: each stream of the moment has a task that is listed.
	momentBegun
)

// moment is a run's side of its moment. Only the goroutine of the run changes it, and not while tasks are being saved.
type moment struct {
	server importer.Client
	state  momentState
	// id is empty unless the servers keep a moment for this run.
	id string
	// failure is why they do not, or nil.
	failure error
	// anchors are streams that have answered. Requests about the moment use their snapshot subjects, and so need no permission of their own.
	anchors []string
}

// beginMoment sets r.moment, and adds tasks for streams that are new. The caller defers end.
func (r *run) beginMoment(ctx context.Context) (end func()) {
	m := &r.moment
	m.server = r.Server
	for _, t := range r.tasks {
		if t.infoErr == nil {
			m.anchors = append(m.anchors, t.name)
		}
	}
	if len(m.anchors) == 0 {
		return func() {}
	}

	for attempt := 1; !r.tryMoment(ctx) && attempt < attempts && ctx.Err() == nil; attempt++ {
		m.end(ctx)
		sleep(ctx, attemptPause)
	}

	keeping, stop := context.WithCancel(ctx)
	var keeper sync.WaitGroup
	if m.id != "" {
		keeper.Go(func() { m.keep(keeping) })
	}
	return func() {
		stop()
		keeper.Wait()
		m.end(ctx)
	}
}

// tryMoment asks for a moment, and reports whether another attempt could not give a better one.
func (r *run) tryMoment(ctx context.Context) (final bool) {
	m := &r.moment
	response, err := m.begin(ctx)
	if m.id, m.failure = response.ID, err; err != nil {
		m.state = momentFailed
		if knowsNoMoments(err) {
			m.state = momentUnsupported
		}
		nothingToSave := len(m.anchors) == 1 && refusedFor(err, archive.OnlyLinks)
		return m.state == momentUnsupported || nothingToSave
	}

	// The streams may have changed since the survey, and the response only counts them.
	names, err := r.streamNames(ctx)
	if err != nil || len(names) != response.Streams {
		m.state = momentUncertain
	} else {
		m.state = momentBegun
	}

	unavailable := 0
	for _, t := range r.relist(ctx, names) {
		if t.infoErr != nil {
			unavailable++
		}
	}
	// A stream that was unavailable before holds up no other. It waits for its election by itself.
	return m.state == momentBegun && response.Missing <= unavailable
}

// knowsNoMoments reports whether the error of a request for a moment comes from a server that takes it for the request for an archive, or
// from a cluster whose version is too low.
func knowsNoMoments(err error) bool {
	return importer.Refused(err, jsapi.CodeInvalidJSON) || importer.Refused(err, jsapi.CodeSnapshotDeliverSubjectInvalid) ||
		importer.Refused(err, jsapi.CodeStreamGeneralError)
}

// relist notes which streams exist now, and returns their tasks. It adds those that the survey has not seen.
func (r *run) relist(ctx context.Context, names []string) (listed []*task) {
	for _, t := range r.tasks {
		t.listed = false
	}
	for _, name := range names {
		at, found := slices.BinarySearchFunc(r.tasks, name, func(t *task, name string) int { return strings.Compare(t.name, name) })
		if !found {
			r.tasks = slices.Insert(r.tasks, at, newTask(name))
		}
		t := r.tasks[at]
		if !found || importer.Refused(t.infoErr, jsapi.CodeStreamNotFound) {
			r.ask(ctx, t)
		}
		t.listed = true
		listed = append(listed, t)
	}
	return listed
}

// begin requests a moment, and waits for its turn if another client has just had one.
func (m *moment) begin(ctx context.Context) (response archive.MomentResponse, err error) {
	for began := time.Now(); ; {
		err = m.call(ctx, archive.MomentBegin, &response)
		if !refusedFor(err, archive.MomentBusy) || time.Since(began) > busyPatience {
			return response, err
		}
		sleep(ctx, busyPause/2+rand.N(busyPause)) // two commands that ask in step would keep each other out
	}
}

// keep renews the moment until ctx ends.
func (m *moment) keep(ctx context.Context) {
	for sleep(ctx, keepInterval); ctx.Err() == nil; sleep(ctx, keepInterval) {
		_ = m.call(ctx, archive.MomentKeep, &struct{}{}) // if the moment ends, the downloads find out
	}
}

// end lets the servers free what they keep for the moment, even if the run was interrupted.
func (m *moment) end(ctx context.Context) {
	if m.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptPause)
	defer cancel()
	_ = m.call(ctx, archive.MomentEnd, &struct{}{}) // otherwise it ends by itself
	m.id = ""
}

// call sends a request about the moment by way of the first anchor that works.
func (m *moment) call(ctx context.Context, action archive.MomentAction, response any) (err error) {
	request := archive.SnapshotRequest{Moment: &archive.Moment{Action: action, ID: m.id}}
	waits := 0
	for _, name := range m.anchors {
		err = m.server.Call(ctx, "STREAM.SNAPSHOT."+name, request, response)

		// An anchor may have been deleted, or this user may not read it. Such a refusal comes at once, and other failures take seconds.
		if _, refused := errors.AsType[*upload.Refusal](err); !refused || leaderless(err) {
			waits++
		}
		if err == nil || knowsNoMoments(err) || refusedFor(err, archive.MomentBusy) || waits == attempts {
			break
		}
	}
	return err
}

// refusedFor reports whether a server has refused a snapshot request for a reason of package archive.
func refusedFor(err error, reason string) bool {
	return importer.Refused(err, jsapi.CodeStreamSnapshot) && strings.Contains(err.Error(), reason)
}

// snapshot asks for a stream as it was at the run's moment, or else as it is now. It sets t.deviation.
func (r *run) snapshot(ctx context.Context, t *task, since *archive.Since) (from *importer.Snapshot, err error) {
	// Once an origin is late, its copies must be later still, or they would lack the messages that have left the origin. See order.go.
	inherited := noDeviation
	if r.moment.id != "" {
		inherited = gravest(t.after)
	}
	followsLate := inherited >= deleted
	atMoment := r.moment.id != "" && !followsLate
	if atMoment {
		from, err = r.Server.SnapshotAt(ctx, t.name, since, r.moment.id)
		atMoment = !refusedFor(err, archive.MomentGone)
	}
	if !atMoment {
		from, err = r.Server.Snapshot(ctx, t.name, since)
	}
	if importer.Refused(err, jsapi.CodeInvalidJSON) { // the server knows no increments
		from, err = r.Server.Snapshot(ctx, t.name, nil)
		atMoment = false
	}

	switch {
	case t.listed && importer.Refused(err, jsapi.CodeStreamNotFound):
		t.deviation = deleted
	case err != nil || atMoment:
		t.deviation = noDeviation
	case r.recreated(ctx, t):
		t.deviation = deleted
	case followsLate:
		t.deviation = inherited
	default:
		t.deviation = late
	}
	return from, err
}

// recreated reports whether a stream that cannot be saved at the moment has taken the name of one that a client has deleted.
func (r *run) recreated(ctx context.Context, t *task) bool {
	switch {
	case r.moment.state != momentBegun:
		return false
	case !t.listed || importer.Refused(t.infoErr, jsapi.CodeStreamNotFound): // the name was free just after the moment
		return true
	case t.infoErr != nil:
		return false
	}
	now, err := streamInfo(ctx, r.Server, t.name)
	return err == nil && now.Created != t.info.Created || importer.Refused(err, jsapi.CodeStreamNotFound)
}

// gravest returns the highest deviation of tasks that are done.
func gravest(tasks []*task) (d deviation) {
	for _, t := range tasks {
		d = max(d, t.deviation)
	}
	return d
}

// whyApart says why the saved streams are not of one moment, or returns "".
func (r *run) whyApart() string {
	apart := slices.DeleteFunc(slices.Clone(r.tasks), func(t *task) bool { return t.deviation == noDeviation })
	switch m := &r.moment; {
	case m.state == momentUncertain:
		return "streams were created or deleted while it began"
	case len(apart) == 0:
		return ""
	case m.state == momentUnsupported:
		return "its streams have no common moment, which needs a Weir newer than 0.13.0 on every server, and a finalized upgrade"
	case m.failure != nil:
		return fmt.Sprintf("the request for a common moment has failed: %v", m.failure)
	}

	worst := slices.MaxFunc(apart, func(a, b *task) int { return cmp.Compare(a.deviation, b.deviation) })
	why := fmt.Sprintf("%s is not saved as it was when the point began, because %s", worst.name, causes[worst.deviation])
	if len(apart) > 1 {
		why += fmt.Sprintf("; %d streams are affected in all", len(apart))
	}
	return why
}

// causes explain the deviations of a stream to the user.
var causes = [...]string{
	deleted: "a client has deleted it or its origin",
	late:    "it or its origin got a new leader, lacked room on its server, or had to be downloaded again",
}

// onlyRemovals reports whether the point would be of one moment if no client had deleted a stream.
func (r *run) onlyRemovals() bool { return r.moment.state == momentBegun && gravest(r.tasks) < late }
