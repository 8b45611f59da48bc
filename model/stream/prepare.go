package stream

import (
	"slices"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/stream/internal/admit"
	"weir/model/stream/internal/consumerset"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/retention"
	"weir/model/subject"
)

// Preparer does in slices what would make one step long: it searches and plans before a command that removes millions of messages, and
// reclaims their memory afterwards. This is optional and does not affect the replicated state, and the machine can be read between any two
// slices. Its own state differs between replicas.
type Preparer struct {
	head      *head
	index     *index.Index
	consumers *consumerset.Set
	remover   *retention.Remover
	expiry    *retention.Expiry
	checker   *admit.Checker
	estimator *Estimator
	replay    *replayMeter

	next preparation
	// spent is the cost of the implied messages (see consumer.Batch) since the last call of Work.
	spent int
	// afterStamped is set if the last batch went by earlier rules.
	afterStamped bool
	cmd          command.Command // scratch space
}

// SliceDefault is the default of Options.Slice.
const SliceDefault = index.SliceDefault

// PrepareFilters starts to index the messages that the filters of a future command select. Each call of step visits at most about budget subjects
// and reports whether the work is complete. The caller must call release once.
func (p *Preparer) PrepareFilters(filters []string) (step func(budget int) bool, release func()) {
	v := p.consumers.Views.Prepare(filters)
	return p.inSlices(v, p.metered(command.Purge, v.Fill))
}

// PrepareConsumer is like PrepareFilters for the creation or update of a consumer. It leaves out the messages before its position.
func (p *Preparer) PrepareConsumer(name string, config *jsapi.ConsumerConfig) (step func(budget int) bool, release func()) {
	v, fill := p.consumers.PrepareView(name, config)
	if !config.Ordered() { // an ordered consumer has no entry, so no replay repeats its search
		fill = p.metered(command.PutConsumer, fill)
	}
	return p.inSlices(v, fill)
}

// metered returns a task that adds its work to the cost of replaying a kind of command.
func (p *Preparer) metered(kind command.Kind, task retention.Task) retention.Task {
	return func(budget int) bool {
		p.replay.begin()
		defer p.replay.end(kind)
		return task(budget)
	}
}

func (p *Preparer) inSlices(v *consumerset.View, fill func(budget int) bool) (step func(budget int) bool, release func()) {
	views := &p.consumers.Views
	return func(budget int) bool { return fill(min(budget, max(p.index.Slice, sliceMin))) }, func() { views.Release(v) }
}

// CaptureConsumers records the consumers as they are now, and does the first slice of that. Until the result is complete, PrepareEntry makes
// entries wait, and Work helps.
func (p *Preparer) CaptureConsumers() *consumerset.Captures {
	c := p.consumers.Capture()
	c.Step()
	return c
}

// preparation is the work that precedes the next log entry.
type preparation struct {
	begun bool
	kind  command.Kind      // of the entry's first command
	tasks []retention.Task  // unfinished, in order
	view  *consumerset.View // or nil
	// config is the decoded configuration of a PutStream, or nil. version is its version.
	config  *jsapi.StreamConfig
	version uint64
}

// PrepareEntry reports whether the next log entry can be applied quickly. If not, calls of Work make it so. Apply releases the results.
func (p *Preparer) PrepareEntry(entry []byte) (ready bool) {
	if p.sliceSpent() || p.consumers.Capturing() {
		return false
	}
	if !p.next.begun && (p.estimator.large() || len(entry) >= command.LargeConfigBytes) {
		p.next.begun = true
		p.replay.begin()
		switch r, err := command.Read(entry); {
		case err != nil || !r.Next(&p.cmd):
		case r.Stamp() != 0 || p.afterStamped: // what is prepared holds for today's rules alone
		case p.head.probation.leap(r.Time()-p.head.clock) > 0: // the timers change before the command
		case p.cmd.HasLargeConfig():
			c := p.cmd
			p.next.tasks = []retention.Task{alone(func() { p.prepareCommand(&c, p.head.clock) })}
		case p.estimator.large():
			p.prepareCommand(&p.cmd, max(p.head.clock, r.Time()))
			p.next.run(int(p.index.Few())) // enough for most commands, which then need not wait for another step
		}
		p.next.kind = p.cmd.Kind
		p.replay.end(p.next.kind)
		p.cmd = command.Command{}
	}
	return len(p.next.tasks) == 0
}

// alone returns a task that does work and ends the slice.
func alone(work func()) retention.Task {
	done := false
	return func(int) bool {
		if done {
			return true
		}
		work()
		done = true
		return false
	}
}

// sliceSpent reports whether the last entries have used up a slice. Entries that are short on their own, such as the parts of a divided
// acknowledgement, may be committed together.
func (p *Preparer) sliceSpent() bool { return p.spent > p.index.Slice/2 || p.consumers.Spent() }

// prepareCommand lists the tasks for a command of an entry with the time now. It leaves malformed commands to Apply.
func (p *Preparer) prepareCommand(c *command.Command, now int64) {
	switch args := c.Args.(type) {
	case command.PurgeArgs:
		if args.Filter == ">" {
			args.Filter = ""
		}
		p.preparePurge(args)
	case command.PutConsumerArgs:
		p.prepareConsumer(args)
	case command.PutStreamArgs:
		p.prepareStream(args)
	default:
		switch c.Kind {
		case command.Reset:
			p.consumers.ExpectReset(c.Consumer, c.StreamSeq)
			p.next.tasks = append(p.next.tasks, p.consumers.StepExpected)
		case command.PublishBatch:
			p.next.tasks = append(p.next.tasks, p.prepareBatch(c.Members()))
		case command.Tick, command.TickToFailure:
			if p.estimator.Costly(c.Kind, nil, nil) {
				p.next.add(p.expiry.PrepareTick(now, c.Span))
			}
		default:
			// The index plans only one removal ahead.
			p.prepareMessage(c.Subject, c.Header)
			if len(c.Subject) > 0 && p.estimator.slowRollup(c.Subject, c.Header) == "" {
				p.next.add(p.remover.PrepareEviction(p.estimator.StoredSize(c.Subject, c.Header, c.Payload), p.head.config))
			}
		}
	}
}

// prepareConsumer lists the tasks for a consumer's configuration.
func (p *Preparer) prepareConsumer(args command.PutConsumerArgs) {
	config, err := jsapi.ParseConsumerConfig(args.Config)
	invalid := func(filter string) bool { return !jsapi.ValidPattern(filter) }
	if err != nil || slices.ContainsFunc(config.Filters(), invalid) {
		return
	}

	if p.consumers.Replaces(args, config) {
		args.Name = "" // no consumer has that name, so the work is that for a new one
	}

	view, fill := p.consumers.PrepareView(args.Name, config)
	p.next.view = view
	p.next.add(fill)
	p.consumers.ExpectConfig(args.Config, config)
	selects := config.DeliverPolicy == jsapi.DeliverLastPerSubject && p.head.config.MaxMsgsPerSubject != 1
	if selects && p.consumers.ByName(args.Name) == nil {
		p.next.tasks = append(p.next.tasks, p.next.view.StepLasts)
	}
	if args.Action != command.Pause { // a pause ignores the rest of the configuration
		p.consumers.ExpectUpdate(args, config, p.next.view)
		p.next.tasks = append(p.next.tasks, p.consumers.StepConfig, p.consumers.StepExpected)
	}
}

// prepareStream lists the tasks for the stream's configuration.
func (p *Preparer) prepareStream(args command.PutStreamArgs) {
	if args.Version <= p.head.configVersion {
		return
	}
	config, err := jsapi.ParseStreamConfig(args.Config)
	if err != nil {
		return
	}
	p.next.config, p.next.version = config, args.Version
	if p.index.Len() > 0 {
		p.next.tasks = append(p.next.tasks, p.index.Scope.Expect(config.Subjects))
	}
	p.next.tasks = append(p.next.tasks, p.remover.PrepareLimits(p.head.config, config.WhileRestoring())...)
}

// streamConfig returns the configuration of a command, which may have been decoded already.
func (p *preparation) streamConfig(c command.PutStreamArgs) (*jsapi.StreamConfig, error) {
	if p.config != nil && p.version == c.Version {
		return p.config, nil
	}
	return jsapi.ParseStreamConfig(c.Config)
}

// prepareBatch returns a task that finds the first costly message of an atomic batch and lists the tasks for it. The others are not
// prepared, because the index plans only one removal ahead.
func (p *Preparer) prepareBatch(members command.Members) retention.Task {
	return func(budget int) (done bool) {
		for budget > 0 {
			to, hdr, _, ok := members.Next()
			if !ok {
				return true
			}
			costly, searched := incoming{to, hdr}.costlyInBatch(p.estimator)
			budget -= searched
			if costly {
				p.prepareMessage(to, hdr)
				return true
			}
		}
		return false
	}
}

func (p *Preparer) prepareMessage(to, hdr []byte) {
	if pattern := (incoming{to, hdr}).expectedPattern(p.estimator); pattern != "" {
		p.next.tasks = append(p.next.tasks, p.checker.PrepareExpected(pattern))
	}
	if filter := p.estimator.slowRollup(to, hdr); filter != "" {
		p.preparePurge(command.PurgeArgs{Filter: filter})
	}
}

func (p *Preparer) preparePurge(args command.PurgeArgs) {
	if subject.HasWildcard(args.Filter) {
		p.prepareView(args.Filter)
	} else if subject.Valid(args.Filter) {
		p.next.add(p.index.ExpectSubject(args.Filter))
	}
	p.next.tasks = append(p.next.tasks, p.remover.PreparePurge(args))
}

func (p *Preparer) prepareView(filter string) {
	if jsapi.ValidPattern(filter) {
		p.next.view = p.consumers.Views.Prepare([]string{filter})
		p.next.add(p.next.view.Fill)
	}
}

// add appends a task, unless it is nil.
func (p *preparation) add(task retention.Task) {
	if task != nil {
		p.tasks = append(p.tasks, task)
	}
}

// run continues the tasks until one has spent the budget.
func (p *preparation) run(budget int) {
	for len(p.tasks) > 0 && p.tasks[0](max(budget, sliceMin)) {
		p.tasks = p.tasks[1:]
	}
}

// sliceMin is the smallest budget with which a scan of subjects advances.
const sliceMin = 2

// HasWork reports whether Work should be called.
func (p *Preparer) HasWork() bool {
	return len(p.next.tasks) > 0 || p.index.Reclaimable() || p.consumers.Views.Reclaimable() || p.sliceSpent() || p.consumers.Capturing()
}

// Work does one slice of capturing the consumers, of preparing the next entry, or else of releasing the memory of removed messages and
// filters.
func (p *Preparer) Work() {
	if p.spent > p.index.Slice { // the step that has applied so much may be this one, and should do no more
		p.spent = p.index.Slice
		return
	}
	p.consumers.ResetLoad()
	p.spent = 0
	switch {
	case p.consumers.Capturing():
		p.consumers.Capture().Step()
	case len(p.next.tasks) > 0:
		p.replay.begin()
		p.next.run(p.index.Slice)
		p.replay.end(p.next.kind)
	case p.consumers.Views.Reclaimable():
		p.consumers.Views.Reclaim(p.index.Slice)
	default:
		p.index.Reclaim(p.index.Slice)
	}
}

// release drops what was prepared for the entry that has been applied.
func (p *Preparer) release() {
	if v := p.next.view; v != nil {
		v.DropLasts()
		p.consumers.Views.Release(v)
	}
	p.remover.ReleasePrepared()
	p.next = preparation{}
}
