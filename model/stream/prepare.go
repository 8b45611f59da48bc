package stream

import (
	"slices"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream/internal/consumerset"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/retention"
	"weir/model/subject"
)

// Some commands search or remove millions of messages. A replica can do most of that work in slices, before and after it applies the
// command. This is optional and does not affect the replicated state, and the machine can be read between any two slices.

// SliceDefault is the default of Options.Slice.
const SliceDefault = index.SliceDefault

// PrepareFilters starts to index the messages that the filters of a future command select. Each call of step visits at most about budget subjects
// and reports whether the work is complete. The caller must call release once.
func (m *Machine) PrepareFilters(filters []string) (step func(budget int) bool, release func()) {
	views := &m.consumers.Views
	v := views.Prepare(filters)
	return func(budget int) bool { return v.Fill(min(budget, max(m.index.Slice, sliceMin))) }, func() { views.Release(v) }
}

// CaptureConsumers records the consumers as they are now, and does the first slice of that. Until the result is complete, PrepareEntry makes
// entries wait, and Work helps.
func (m *Machine) CaptureConsumers() *consumerset.Captures {
	c := m.consumers.Capture()
	c.Step()
	return c
}

// preparation is the work that precedes the next log entry.
type preparation struct {
	begun bool
	tasks []retention.Task  // unfinished, in order
	view  *consumerset.View // or nil
	// config is the decoded configuration of a PutStream, or nil. version is its version.
	config  *jsapi.StreamConfig
	version uint64
}

// Costly reports whether a command, whose message if any has this subject and header, may visit many messages or subjects. It should
// be the first command of its entry, because only that one is prepared.
func (m *Machine) Costly(kind command.Kind, to, hdr []byte) bool {
	if kind == command.Tick || kind == command.TickToFailure {
		return m.consumers.Many() && m.large() && m.expiry.Deadline() != 0
	}
	if len(hdr) == 0 {
		return (kind == command.Purge || kind == command.PutStream || kind == command.PutConsumer || kind == command.Reset) && m.large()
	}
	return m.large() && (m.largeRollup(to, hdr) != "" || m.ScanLength(to, hdr) > 0)
}

// large reports whether removing all messages can take more than a slice.
func (m *Machine) large() bool { return m.exceedsSlice(m.index.Len()) }

// exceedsSlice reports whether removing that many messages can take more than a slice. Every consumer may have them pending.
func (m *Machine) exceedsSlice(messages uint64) bool {
	return messages*uint64(max(m.consumers.Len(), 1)) > uint64(m.index.Slice)
}

// largeRollup returns the filter of the messages that a message rolls up, or "" if they are certainly few.
func (m *Machine) largeRollup(to, hdr []byte) (filter string) {
	if !m.config.AllowRollup && m.config.Mirror == nil {
		return ""
	}
	switch rollup := header.Get(hdr, header.Rollup); {
	case len(rollup) == 0:
		return ""
	case header.EqualFold(rollup, header.RollupAll):
		return ">"
	}
	to = m.storedSubject(to)
	id := m.index.Subjects.Find(to)
	if subject.HasWildcard(to) || id != index.NoSubject && m.exceedsSlice(m.index.Subjects.Seqs(id).Len()) {
		return string(to)
	}
	return ""
}

// PrepareEntry reports whether the next log entry can be applied quickly. If not, calls of Work make it so. Apply releases the results.
func (m *Machine) PrepareEntry(entry []byte) (ready bool) {
	if m.sliceSpent() || m.consumers.Capturing() {
		return false
	}
	if p := &m.prepared; !p.begun && (m.large() || len(entry) >= command.LargeConfigBytes) {
		p.begun = true
		switch r, err := command.Read(entry); {
		case err != nil || !r.Next(&m.cmd):
		case m.cmd.HasLargeConfig():
			c := m.cmd
			p.tasks = []retention.Task{alone(func() { m.prepareCommand(&c, m.clock) })}
		case m.large():
			m.prepareCommand(&m.cmd, max(m.clock, r.Time()))
			p.run(int(m.index.Few())) // enough for most commands, which then need not wait for another step
		}
		m.cmd = command.Command{}
	}
	return len(m.prepared.tasks) == 0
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
func (m *Machine) sliceSpent() bool { return m.spent > m.index.Slice/2 || m.consumers.Spent() }

// prepareCommand lists the tasks for a command of an entry with the time now. It leaves malformed commands to Apply.
func (m *Machine) prepareCommand(c *command.Command, now int64) {
	p := &m.prepared
	switch args := c.Args.(type) {
	case command.PurgeArgs:
		if args.Filter == ">" {
			args.Filter = ""
		}
		m.preparePurge(args)
	case command.PutConsumerArgs:
		p.addConsumer(m, args)
	case command.PutStreamArgs:
		p.addStream(m, args)
	default:
		switch c.Kind {
		case command.Reset:
			m.consumers.ExpectReset(c.Consumer, c.StreamSeq)
			p.tasks = append(p.tasks, m.consumers.StepExpected)
		case command.PublishBatch:
			p.tasks = append(p.tasks, m.prepareBatch(c.Members()))
		case command.Tick, command.TickToFailure:
			if m.Costly(c.Kind, nil, nil) {
				p.add(m.expiry.PrepareTick(now, c.Span))
			}
		default:
			// The index plans only one removal ahead.
			if m.prepareMessage(c.Subject, c.Header); len(c.Subject) > 0 && m.largeRollup(c.Subject, c.Header) == "" {
				p.add(m.remover.PrepareEviction(m.StoredSize(c.Subject, c.Header, c.Payload), m.config))
			}
		}
	}
}

// addConsumer lists the tasks for a consumer's configuration.
func (p *preparation) addConsumer(m *Machine, args command.PutConsumerArgs) {
	config, err := jsapi.ParseConsumerConfig(args.Config)
	if err != nil || !m.prepareView(config.Filters()) {
		return
	}
	m.consumers.ExpectConfig(args.Config, config)
	selects := config.DeliverPolicy == jsapi.DeliverLastPerSubject && m.config.MaxMsgsPerSubject != 1
	if selects && m.consumers.ByName(args.Name) == nil {
		p.tasks = append(p.tasks, p.view.StepLasts)
	}
	if args.Action != command.Pause { // a pause ignores the rest of the configuration
		m.consumers.ExpectUpdate(args, config, p.view)
		p.tasks = append(p.tasks, m.consumers.StepConfig, m.consumers.StepExpected)
	}
}

// addStream lists the tasks for the stream's configuration.
func (p *preparation) addStream(m *Machine, args command.PutStreamArgs) {
	if args.Version <= m.configVersion {
		return
	}
	config, err := jsapi.ParseStreamConfig(args.Config)
	if err != nil {
		return
	}
	p.config, p.version = config, args.Version
	if m.index.Len() > 0 {
		p.tasks = append(p.tasks, m.index.Scope.Expect(config.Subjects))
	}
	p.tasks = append(p.tasks, m.remover.PrepareLimits(m.config, config.WhileRestoring())...)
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
func (m *Machine) prepareBatch(members command.Members) retention.Task {
	return func(budget int) (done bool) {
		for budget > 0 {
			to, hdr, _, ok := members.Next()
			if !ok {
				return true
			}
			costly, searched := incoming{to, hdr}.costlyInBatch(m)
			if budget -= searched; costly {
				m.prepareMessage(to, hdr)
				return true
			}
		}
		return false
	}
}

func (m *Machine) prepareMessage(to, hdr []byte) {
	if pattern := (incoming{to, hdr}).expectedPattern(m); pattern != "" {
		m.prepared.tasks = append(m.prepared.tasks, m.writer.checker.PrepareExpected(pattern))
	}
	if filter := m.largeRollup(to, hdr); filter != "" {
		m.preparePurge(command.PurgeArgs{Filter: filter})
	}
}

func (m *Machine) preparePurge(args command.PurgeArgs) {
	if subject.HasWildcard(args.Filter) {
		m.prepareView([]string{args.Filter})
	}
	m.prepared.tasks = append(m.prepared.tasks, m.remover.PreparePurge(args))
}

func (m *Machine) prepareView(filters []string) (valid bool) {
	invalid := func(filter string) bool { return !jsapi.ValidPattern(filter) }
	if p := &m.prepared; !slices.ContainsFunc(filters, invalid) {
		p.view = m.consumers.Views.Prepare(filters)
		p.tasks = append(p.tasks, p.view.Fill)
	}
	return m.prepared.view != nil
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
func (m *Machine) HasWork() bool {
	return len(m.prepared.tasks) > 0 || m.index.Untidy() || m.consumers.Views.Untidy() || m.sliceSpent() || m.consumers.Capturing()
}

// Work does one slice of capturing the consumers, of preparing the next entry, or else of releasing the memory of removed messages and
// filters.
func (m *Machine) Work() {
	if m.spent > m.index.Slice { // the step that has applied so much may be this one, and should do no more
		m.spent = m.index.Slice
		return
	}
	m.consumers.Rest()
	switch m.spent = 0; {
	case m.consumers.Capturing():
		m.consumers.Capture().Step()
	case len(m.prepared.tasks) > 0:
		m.prepared.run(m.index.Slice)
	case m.consumers.Views.Untidy():
		m.consumers.Views.Tidy(m.index.Slice)
	default:
		m.index.Tidy(m.index.Slice)
	}
}

// Visits measures the work done so far; see index.Subjects.Visits and consumer.Batch.Visits.
func (m *Machine) Visits() uint64 { return m.index.Subjects.Visits() + m.entry.Visits }

func (m *Machine) releasePrepared() {
	if v := m.prepared.view; v != nil {
		v.DropLasts()
		m.consumers.Views.Release(v)
	}
	m.remover.ReleasePrepared()
	m.prepared = preparation{}
}
