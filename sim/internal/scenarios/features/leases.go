package features

import (
	"fmt"
	"strconv"

	"weir/model/header"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// LeasesRow has holders create keys with a TTL in a bucket with weir.keep_ttl, renew them through the faults, and then die.
//
//   - A lease does not end before its last confirmed renewal plus its TTL.
//   - A lease ends once its holder has died.
//   - A value that is then created without a TTL does not get the TTL of the marker.
var LeasesRow = scenario.Row{
	Name: "leases", PerMille: 100,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw:     func(d *scenario.Draw) { d.Script = d.Spread(d.Rand.Between(2, 8)) },
	Start:    startLeases,
}

// leaseOverdue is how long a bucket that answers reads may keep an expired lease, once the faults have ended.
const leaseOverdue = 10 * second

func startLeases(e *scenario.Env) scenario.Running {
	s := &script{client: e.Connect("")}
	clocks := plan.ClocksOf(e.Plan)
	begun, ended := 0, 0
	begin := func(r *keyed.Rand) {
		l := &lease{
			script: s, clocks: clocks, key: fmt.Sprint("LEASES.", begun), done: func() { ended++ },
			ttl: int64(r.Between(1, 9)) * second, renewals: r.Between(1, 12),
		}
		begun++
		l.acquire()
	}

	options := fmt.Sprintf(`,"max_msgs_per_subject":1,"allow_msg_ttl":true,"subject_delete_marker_ttl":%d,`+
		`"metadata":{"weir.keep_ttl":"true"}`, 3600*second)
	ensureStream(s.client, e.Plan, "LEASES", options)(func() {
		e.EachStep(begin, func() { s.finished = true })
	})
	return scenario.Running{Done: func() bool { return s.finished && ended == begun || s.client.Rotten() }}
}

// lease is one key and its holder. Times are virtual nanoseconds.
type lease struct {
	*script
	clocks plan.Clocks
	key    string
	ttl    int64
	// renewals is the number of attempts that the holder still makes before it dies.
	renewals int
	done     func()

	// revision is the newest value that is known to be stored, or 0. It was sent at sentAt, and stored by confirmedAt.
	revision            uint64
	sentAt, confirmedAt int64
	// servedAt is when the first read was answered that began after the faults, or 0.
	servedAt int64
}

// expectingRevision returns the header of a compare-and-set.
func expectingRevision(revision uint64) []byte {
	return header.Append(nil, header.ExpectedLastSubjectSeq, fmt.Sprint(revision))
}

func (l *lease) acquire() {
	l.write(header.Append(expectingRevision(0), header.TTL, fmt.Sprint(l.ttl/second)))
}

// write sends one value. The value is the time of sending, so that a read can confirm a write whose answer was lost.
func (l *lease) write(hdr []byte) {
	l.client.WhenReady(func() {
		sentAt := l.client.Now()
		request := scenario.Request{Subject: l.key, Header: hdr, Body: strconv.AppendInt(nil, sentAt, 10)}
		l.client.Once(request, func(a *scenario.Answer) {
			if r, ok := succeeded(a); ok {
				l.confirm(r.Seq, sentAt)
			}
			l.after(l.ttl/3/millisecond, l.look)
		})
	})
}

func (l *lease) confirm(revision uint64, sentAt int64) {
	if revision > l.revision {
		l.revision, l.sentAt, l.confirmedAt = revision, sentAt, l.client.Now()
	}
}

func (l *lease) read(done func(*reply)) {
	l.call(apiRequest("STREAM.MSG.GET.LEASES", object{"last_by_subj": l.key}), messageNotFound, done)
}

// look reads the key, and takes the next step.
func (l *lease) look() {
	askedAt, steady := l.client.Now(), l.client.Steady()
	l.read(func(r *reply) {
		if steady && l.servedAt == 0 {
			l.servedAt = l.client.Now()
		}
		sentAt, err := strconv.ParseInt(string(r.Message.Data), 10, 64)
		switch held := err == nil; {
		case held:
			l.confirm(r.Message.Seq, sentAt)
			l.stillHeld(askedAt)
		case r.Error != nil && l.revision == 0:
			l.retry(l.acquire)
		default:
			l.ended(r.Message.Seq)
		}
	})
}

// stillHeld renews the lease, or waits for its end if the holder has died. askedAt is when the read began that has found it.
func (l *lease) stillHeld(askedAt int64) {
	if l.renewals > 0 {
		l.renewals--
		l.write(expectingRevision(l.revision))
		return
	}

	due := l.clocks.Latest(l.confirmedAt + l.ttl)
	limit := max(due, l.servedAt) + leaseOverdue
	if l.servedAt == 0 || askedAt <= limit {
		l.poll(l.look)
		return
	}
	// A step of a clock can postpone the end beyond that of the run.
	postponed := askedAt <= limit+l.clocks.Leap(askedAt)
	l.expect(postponed, "lease-overdue", "%s is still held %d ms after its end", l.key, (askedAt-due)/millisecond)
	l.done()
}

// ended checks that the lease has lasted long enough, and replaces its marker with a value that has no TTL.
func (l *lease) ended(marker uint64) {
	now, due := l.client.Now(), l.sentAt+l.ttl
	inTime := l.revision == 0 || l.clocks.MayHaveExpired(l.confirmedAt, due, now)
	l.expect(inTime, "lease-short", "%s has ended %d ms before its last renewal plus its TTL", l.key, (due-now)/millisecond)

	const permanent = "permanent"
	create := scenario.Request{Subject: l.key, Header: expectingRevision(marker), Body: []byte(permanent)}
	l.call(create, wrongLastSequence, func(*reply) {
		l.read(func(r *reply) {
			inherited := string(r.Message.Data) == permanent && header.Has(r.Message.Header, header.TTL)
			l.expect(!inherited, "lease-from-marker", "%s was created without a TTL, and has the header %q", l.key, r.Message.Header)
			l.done()
		})
	})
}
