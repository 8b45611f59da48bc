package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// A stream cannot store a message below its last sequence. So to undo a purge, the command restores the present stream together with the
// missing messages, and the server exchanges the two (see jsapi.ExchangeRequest):
//
//  1. It checks rights and limits, and makes a point. From that it lists what would return, and asks.
//  2. It has the server hold the streams, and makes another point, which so has every acknowledged message.
//  3. It uploads each stream of that point with its returning messages.
//
// Nothing changes before the last chunk of an upload, and a server ends a hold when its upload stalls. So an interruption needs no
// cleanup, and a second run simply begins again. returning.go chooses the messages, and rejoin.go adapts the rest of the state.

// Missing gives streams that exist the messages back that they have lost between a point and the next.
type Missing struct {
	Selection
	Server importer.Client
	// Confirm is called once the changes are listed. An error ends the command, which has changed no stream by then.
	Confirm func() error
	// Serial is that of Options.
	Serial bool
}

// heldTogether is how many restores a server allows an account that shares it with others.
const heldTogether = 4

// undoing is the work for one stream.
type undoing struct {
	// before is the stream in the selected point.
	before *stored
	// label names that point to a later run.
	label string
	// mayRepeat is set for a queue that was last exchanged for another point. It has forgotten whether it got this point's messages before.
	mayRepeat bool
	// after is the stream in the first later point that could save it.
	after *points.Stream
	// result is the stream that the latest point has, with the returning messages.
	result    *stored
	returning *returning
	// wentBack has a sentence for each consumer that is taken back.
	wentBack []string
}

// Run gives the selected streams their messages back. After an error, each stream either has all of them or is as it was.
func (m *Missing) Run(ctx context.Context) error {
	defer m.Out.clear()
	p, err := m.point(ctx)
	if err != nil {
		return err
	}

	work, err := m.prepare(ctx, p)
	if err == nil {
		work, err = outputsFirst(work)
	}
	if err != nil {
		return fmt.Errorf("no stream was changed: %w", err)
	}
	if len(work) == 0 {
		return nil
	}
	m.Out.say("publishers are refused and consumers wait until this has ended; after an interruption, run it again with --point %d", p.Number)
	if err := m.Confirm(); err != nil {
		return err
	}

	for some := range slices.Chunk(work, heldTogether) {
		if err := m.exchange(ctx, some); err != nil {
			return fmt.Errorf("%w; no message is lost, and the same command with --point %d finishes the work", err, p.Number)
		}
	}
	return nil
}

// outputsFirst puts each stream behind all those that remember inputs of it for Weir-Once. If a worker's consumer went back while its output
// did not remember its inputs yet, they would count twice. In this order, that holds wherever the command is interrupted.
func outputsFirst(work []*undoing) (ordered []*undoing, _ error) {
	inputs := map[*undoing][]string{}
	for _, u := range work {
		inputs[u] = inputStreams(u.before.head.State.Once)
	}

	left := slices.Clone(work)
	hasNoOutputLeft := func(input *undoing) bool {
		return !slices.ContainsFunc(left, func(u *undoing) bool { return u != input && slices.Contains(inputs[u], input.before.Name) })
	}
	for len(left) > 0 {
		next := slices.IndexFunc(left, hasNoOutputLeft)
		if next < 0 {
			return nil, errors.New("some of the streams remember inputs of each other for Weir-Once, so their workers could count twice; " +
				"stop those workers, run the command for one stream at a time, and then start them again")
		}
		ordered = append(ordered, left[next])
		left = slices.Delete(left, next, next+1)
	}
	return ordered, nil
}

// prepare checks the selected streams, and lists what returns to them. It leaves out those to which nothing does.
func (m *Missing) prepare(ctx context.Context, p *points.Point) (work []*undoing, _ error) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(m.Streams))) {
		before, err := m.open(ctx, p.Stream(name), nil)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		u := &undoing{before: before, label: fmt.Sprintf("%d:%d", p.Number, p.Time.UnixNano())}
		switch finished, err := m.check(ctx, u); {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", name, err)
		case finished:
			m.Out.say("%s: has got the messages of point %d back already, and is left as it is, so that they are not processed again", name, p.Number)
		default:
			work = append(work, u)
		}
	}
	if len(work) == 0 {
		return nil, nil
	}

	now, err := m.savePresent(ctx, work)
	if err != nil {
		return nil, err
	}
	for _, u := range work {
		if u.after, err = m.following(ctx, p, u.before.Name); err == nil {
			err = m.plan(ctx, u, now)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", u.before.Name, err)
		}
		m.list(u, p)
	}
	work = slices.DeleteFunc(work, func(u *undoing) bool { return u.returning.seqs.Len() == 0 })
	return work, m.checkStorage(ctx, work)
}

// check finds out, without changing anything, whether this user can exchange a stream. finished is set for a queue that has been
// exchanged for the same point. What it lacks now may have been processed since.
func (m *Missing) check(parent context.Context, u *undoing) (finished bool, err error) {
	name := u.before.Name
	if name == mqtt.StreamName {
		return false, errors.New("MQTT sessions cannot be merged; see `weir mqtt restore`")
	}
	ctx, stop := m.Server.UntilDenied(parent)
	defer stop()
	defer func() {
		if err != nil && parent.Err() == nil && ctx.Err() != nil {
			err = fmt.Errorf("%w; run this again as a user who may back up, delete and restore the stream", context.Cause(ctx))
		}
	}()

	present, err := m.Server.Snapshot(ctx, name, nil)
	if importer.Refused(err, jsapi.CodeStreamNotFound) {
		return false, errors.New("it does not exist; restore it without --missing")
	}
	if err != nil {
		return false, err
	}
	present.Close()
	if _, err := sharedEnd(&u.before.head.State, present.State); err != nil {
		return false, err
	}

	ticket, err := m.Server.Ticket(ctx, name)
	if err != nil {
		return false, err
	}
	isQueue := configOf(name, &points.Stream{Config: present.Config}).Retention != jsapi.LimitsRetention
	if isQueue && ticket.Label == u.label {
		return true, nil
	}
	u.mayRepeat = isQueue && ticket.Label != ""
	sends := slices.ContainsFunc(present.Consumers, func(c archive.Consumer) bool {
		return c.Config.Push() && !isWatcher(c.Config) || c.Config.DeadLetterSubject() != ""
	})
	return false, m.Server.CheckExchange(ctx, name, jsapi.ExchangeRequest{Ticket: ticket.Ticket, Label: u.label, Sends: sends})
}

// sharedEnd returns the sequence up to which a stream has the same messages as its earlier state. Above it, a restore in between may have
// given the sequences to other messages.
func sharedEnd(before, now *archive.State) (uint64, error) {
	identity, _, _ := strings.Cut(before.Lineage, ":")
	for member := range strings.SplitSeq(now.Lineage, ",") {
		member, _, _ = strings.Cut(member, ";") // what a mirror selects
		if last, found := strings.CutPrefix(member, identity+":"); found && identity != "" {
			return strconv.ParseUint(last, 10, 64)
		}
	}
	return 0, errors.New("it does not continue the stream of the restore point, as it has been created anew or restored from an earlier " +
		"point since; --as restores the old messages under another name")
}

// savePresent makes a point, and returns one that has the streams as they were after the call began.
func (m *Missing) savePresent(ctx context.Context, work []*undoing) (*points.Point, error) {
	var err error
	for range attempts { // a continuous backup may take the number of the point
		// A point that lacks other streams or a common moment serves just as well.
		if _, err = makePoint(ctx, m.Repository, &Options{Server: m.Server, Serial: m.Serial, Out: m.Out}); errors.Is(err, ErrIncomplete) {
			err = nil
		}
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("the present state has to be saved in a restore point: %w", err)
	}

	numbers, err := (&Selection{Repository: m.Repository}).numbers(ctx)
	if err != nil {
		return nil, err
	}
	now, err := m.Repository.Point(ctx, numbers[len(numbers)-1])
	if err != nil {
		return nil, err
	}
	for _, u := range work {
		if name := u.before.Name; now.Stream(name) == nil || now.Failed(name) {
			return nil, fmt.Errorf("%s could not be saved in point %d", name, now.Number)
		}
	}
	return now, nil
}

// following returns a stream as the first point after p has saved it.
func (m *Missing) following(ctx context.Context, p *points.Point, name string) (*points.Stream, error) {
	numbers, err := m.Repository.Numbers(ctx)
	if err != nil {
		return nil, err
	}
	first, _ := slices.BinarySearch(numbers, p.Number+1)
	for _, number := range numbers[first:] {
		later, err := m.Repository.Point(ctx, number)
		if err != nil {
			return nil, err
		}
		if s := later.Stream(name); s != nil && !later.Failed(name) {
			return s, nil
		}
	}
	return nil, fmt.Errorf("no point after %d has it", p.Number)
}

// plan works out what a stream of the point now becomes.
func (m *Missing) plan(ctx context.Context, u *undoing, now *points.Point) (err error) {
	if u.result, err = m.open(ctx, now.Stream(u.before.Name), nil); err != nil {
		return err
	}
	if u.returning, err = m.choose(ctx, u); err != nil {
		return err
	}
	u.rejoin()
	return nil
}

// listedSubjects is how many subjects of a stream the list names.
const listedSubjects = 20

// list says what changes in a stream.
func (m *Missing) list(u *undoing, p *points.Point) {
	name, r := u.before.Name, u.returning
	m.Out.say("%s: %d messages of point %d return, beside the %d that it has", name, r.seqs.Len(), p.Number, r.present)
	counts := r.bySubject()
	for _, c := range counts[:min(len(counts), listedSubjects)] {
		m.Out.say("%10d  %s", c.messages, c.subject)
	}
	if more := len(counts) - listedSubjects; more > 0 {
		m.Out.say("%10s  and %d more subjects", "", more)
	}

	for why, count := range r.away {
		if count > 0 {
			m.Out.say("%s: %d messages stay away, because %s", name, count, reason(why))
		}
	}
	if r.leftLater > 0 && (r.seqs.Len() == 0 || u.result.config.Retention == jsapi.LimitsRetention) {
		m.Out.say("%s: %d messages have left it only after the next point; if the purge took them, choose a later point", name, r.leftLater)
	}
	for _, sentence := range u.wentBack {
		m.Out.say("%s: %s", name, sentence)
	}
	if u.mayRepeat && r.seqs.Len() > 0 {
		m.Out.say("%s: WARNING: it remembers only its last --missing, which was for another point; if you have run this for point %d before, "+
			"these messages are processed again", name, p.Number)
	}
}

// checkStorage refuses if the account has no room for the results beside the streams that they replace. A server checks that too, and
// alone knows its own room, but only while the publishers are refused.
func (m *Missing) checkStorage(parent context.Context, work []*undoing) error {
	ctx, stop := m.Server.UntilDenied(parent)
	defer stop()
	var account jsapi.AccountStats
	if len(work) == 0 || m.Server.Call(ctx, "INFO", struct{}{}, &account) != nil {
		return parent.Err()
	}

	for _, u := range work {
		config, needed := u.result.config, u.result.head.State.Bytes
		tier, hasTier := account.Tiers[jsapi.TierName(config.Replicas)]
		if !hasTier {
			tier, needed = account.Tier, needed*uint64(max(config.Replicas, 1))
		}
		used, limit := tier.Store, tier.Limits.MaxStore
		if config.Storage == jsapi.MemoryStorage {
			used, limit = tier.Memory, tier.Limits.MaxMemory
		}
		if limit > 0 && used+needed > uint64(limit) {
			return fmt.Errorf("%s: the account uses %s of %s, and needs %s more until the stream is exchanged; raise its limit for that time",
				u.before.Name, size(used), size(limit), size(needed))
		}
	}
	return nil
}

// exchange holds some streams, and exchanges one after the other.
func (m *Missing) exchange(ctx context.Context, work []*undoing) error {
	var holds []*hold
	for _, u := range work {
		h, err := m.hold(ctx, u)
		if err != nil {
			return fmt.Errorf("%s: %w", u.before.Name, err)
		}
		defer h.release()
		holds = append(holds, h)
		m.Out.say("%s: is held, and refuses publishers", u.before.Name)
	}

	now, err := m.savePresent(ctx, work)
	if err != nil {
		return err
	}
	for i, u := range work {
		err := m.plan(ctx, u, now)
		if err == nil {
			err = holds[i].stopPadding()
		}
		if err == nil {
			err = m.upload(ctx, u.result, holds[i].to)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", u.before.Name, err)
		}
		m.Out.say("%s: has got %d messages back, and now has %d messages and %d consumers", u.before.Name, u.returning.seqs.Len(),
			holds[i].to.State().Msgs, holds[i].to.State().Consumers)
	}
	return nil
}
