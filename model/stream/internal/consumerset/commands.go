package consumerset

import (
	"slices"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/section"
	"weir/spec/assert"
)

// Apply applies a command that concerns one consumer.
func (s *Set) Apply(c *command.Command) {
	switch c.Kind {
	case command.PutConsumer:
		s.put(c.Args.(command.PutConsumerArgs))
		s.decoded = decodedConfig{}
		return
	case command.RestoreConsumer:
		s.restore(c.Args.(command.RestoreConsumerArgs))
		return
	case command.SeekConsumer:
		s.seek(c.Args.(command.SeekConsumerArgs))
		return
	case command.DeleteConsumer:
		s.delete(c.Args.(command.DeleteConsumerArgs))
		return
	}
	m := s.find(c.Consumer)
	if m == nil { // deleted after the command was proposed
		s.rejectMissing(c)
		return
	}
	delivery := consumer.Delivery{StreamSeq: c.StreamSeq, ConsumerSeq: c.ConsumerSeq, Deliveries: c.Deliveries}
	if c.Repeated && m.state.Redelivered(delivery) {
		// Another worker may be busy with the message by now. The client is confirmed, as it would have been by the first attempt.
		r := s.entry.Result()
		r.Consumer, r.Confirm = c.Consumer, true
		return
	}

	state := s.modify(m)
	s.entry.Retains = s.config.Retention != jsapi.LimitsRetention
	switch c.Kind {
	case command.Deliver:
		before := state.Delivered().Consumer
		state.Deliver(s.entry, consumer.Request{Token: c.Token, Count: c.Count, MaxBytes: c.MaxBytes, Span: c.Span})
		s.Views.load += cost.Of(state.Delivered().Consumer-before, cost.Send)
	case command.Sent:
		before := state.Delivered().Consumer + state.Credit()
		state.Sent(s.entry, consumer.Sent{Token: c.Token, StreamSeq: c.StreamSeq, ConsumerSeq: c.ConsumerSeq, Credit: c.Count})
		after := state.Delivered().Consumer + state.Credit()
		s.Views.load += cost.Of(after-min(before, after), cost.Send) // requests may be waiting for the new credit
	case command.Ack:
		state.Ack(s.entry, delivery)
	case command.Nak:
		state.Nak(s.entry, delivery, c.Delay)
	case command.Progress:
		state.Progress(s.entry, delivery)
	case command.Term:
		state.Term(s.entry, delivery, string(c.Reason))
	case command.Release:
		state.Release(s.entry, delivery)
	case command.Expedite:
		s.Views.load += s.ExpediteLoad(c.Consumer)
		state.Expedite(s.entry, c.StreamSeq)
	case command.SetOutlets:
		state.SetOutlets(s.entry, c.Token, c.Payload)
	case command.Reset:
		s.reset(c, m)
	case command.AckCopied:
		state.AckCopied(s.entry, c.StreamSeq)
	default:
		assert.Unreachable("kind of a consumer command", uint64(c.Kind))
	}
	s.noteFinished(m)
	policy := state.Config().AckPolicy
	s.retention.RemoveAcked(policy == jsapi.AckExplicit || policy == jsapi.AckAll)
}

// rejectMissing answers a command for a consumer that does not exist.
func (s *Set) rejectMissing(c *command.Command) {
	if c.Kind == command.Deliver {
		f := s.entry.Emit(effect.Delivered)
		f.Consumer, f.Token, f.Stop = c.Consumer, c.Token, effect.StopGone
	}
	f := s.entry.Result()
	f.Consumer, f.Err = c.Consumer, jsapi.CodeConsumerNotFound.Err()
}

func (s *Set) put(c command.PutConsumerArgs) {
	config, err := s.decode(c.Config)
	assert.True(err == nil, "configuration of a consumer in the log is well-formed", s.entry.Index, uint64(len(c.Config)))
	existing := s.findName(c.Name)
	var stored *jsapi.ConsumerConfig
	if existing != nil {
		stored = existing.state.Config()
	}
	switch {
	case existing == nil:
	case c.Action == command.Pause:
		config = stored.WithPause(config.PauseUntil)
	default:
		config = config.WithPause(stored.PauseUntil) // only Pause changes it
	}
	switch {
	case c.Keeps && !config.StillKeeps(c.Kept, stored):
		s.entry.Reject(jsapi.ExtensionsChanged())
	case existing == nil && c.Action == command.Pause:
		s.entry.Reject(jsapi.CodeConsumerNotFound.Err())
	case existing == nil && c.Action == command.UpdateOnly:
		s.entry.Reject(jsapi.CodeConsumerDoesNotExist.Err())
	case existing == nil:
		s.create(c.Name, config, c.AccountMax, int(c.Tier))
	case stored.Equal(config): // creating is idempotent
		s.entry.Result().Consumer = existing.id
	case c.Action == command.CreateOnly:
		s.entry.Reject(jsapi.CodeConsumerAlreadyExists.Err())
	case s.Replaces(c, config):
		s.replace(existing, config)
	default:
		s.entry.Gradual = c.Gradual
		s.update(existing, config)
	}
}

// Replaces reports whether a command with a configuration would put a new consumer in the place of an existing one.
func (s *Set) Replaces(c command.PutConsumerArgs, config *jsapi.ConsumerConfig) bool {
	existing := s.findName(c.Name)
	return c.Action == command.Refilter && existing != nil && config.Refilters(existing.state.Config())
}

// replace deletes a sourcing consumer and creates another one under its name, so that the messages which both select are never without
// a consumer. No limit refuses the new one, because the number of consumers stays the same.
func (s *Set) replace(old *member, config *jsapi.ConsumerConfig) {
	old.view.leave(old)
	s.remove(old)
	s.noteDeleted(old)
	s.create(old.name, config, 0, 0)
	assert.True(s.findName(old.name) != nil, "a replaced consumer has a successor", s.entry.Index, old.id)
	s.retention.Abandoned(old.view, old.state.LowestOwed())
	s.Views.Release(old.view)
}

func (s *Set) options() consumer.Options {
	return consumer.Options{Stream: s.stream, FailedBlock: s.failedBlock, OnePerSubject: s.config.MaxMsgsPerSubject == 1}
}

// AdoptRules must be called before the commands of each entry. What consumers derive from their state depends on its rules.
func (s *Set) AdoptRules() {
	block := !s.entry.Rules.Has(rules.FailedMessagesYield)
	if block == s.failedBlock {
		return
	}
	s.failedBlock = block
	for _, m := range s.byID {
		m.state.SetFailedBlock(block)
	}
}

// Full reports whether a limit on the number of consumers, 0 for none, keeps out a new one.
func (s *Set) Full(config *jsapi.ConsumerConfig, limit uint64, version rules.Version) bool {
	switch {
	case limit == 0 || uint64(len(s.byID)) < limit:
		return false
	case !version.Has(rules.SourcingConsumersCountApart):
		return true
	case config.Direct || config.Sourcing:
		if !version.Has(rules.CopiesMeetAccountLimit) {
			limit = max(limit, jsapi.ConsumersDefaultMax)
		}
		return uint64(len(s.byID)-s.counted()) >= limit
	}
	return uint64(s.counted()) >= limit
}

// create adds a consumer if the limits allow it. The account's limit travels in the command, because concurrent requests would all
// pass a check made before proposing. With a tier, the consumers of other tiers do not count towards it.
func (s *Set) create(name string, config *jsapi.ConsumerConfig, accountMax uint64, tier int) {
	if tier != 0 {
		for _, m := range s.byID {
			if other := m.state.Config(); !other.Direct && !other.Sourcing && other.TierOn(s.config) != tier {
				accountMax++
			}
		}
	}
	if s.Full(config, accountMax, s.entry.Rules) {
		s.entry.Reject(jsapi.CodeMaximumConsumersLimit.Err())
		return
	}
	if limit := s.config.MaxConsumers; limit > 0 && !config.Direct && !config.Sourcing && s.counted() >= limit {
		s.entry.Reject(jsapi.CodeMaximumConsumersLimit.Err())
		return
	}
	if err := s.checkWorkQueue(name, config); err != nil {
		s.entry.Reject(err)
		return
	}
	s.lastID++
	m := &member{set: s, id: s.lastID, name: name}
	s.noteBegin(m)
	m.noteConfig(config)
	m.view = s.Views.follow(config.Selection())
	m.view.join(m)
	m.state = consumer.New(consumer.Params{ID: m.id, Name: name, Config: config, Options: s.options()}, m, s.entry.Time)
	s.insert(m)
	s.dirty.Add(section.Consumer | m.id)
	created := s.entry.Emit(effect.ConsumerCreated)
	created.Consumer, created.Name = m.id, name
	if m.state.Paused() {
		m.state.ReportPause(s.entry)
	}
	r := s.entry.Result()
	r.Consumer, r.Changed = m.id, true
}

func (s *Set) update(m *member, config *jsapi.ConsumerConfig) {
	if err := s.checkWorkQueue(m.name, config); err != nil {
		s.entry.Reject(err)
		return
	}
	if err := config.CheckUpdate(m.state.Config()); err != nil {
		s.entry.Reject(err)
		return
	}
	refiltered := !slices.Equal(config.Selection(), m.view.selection)
	if refiltered {
		s.markRefiltered(m)
	}
	if former := m.state.Config().DeadLetterSubject(); former != config.DeadLetterSubject() {
		s.noteOrphans(former)
	}
	owed := m.state.LowestOwed()
	// During the update the consumer queries both its old and its new filters.
	m.next = s.Views.follow(config.Selection())
	s.modify(m).Update(s.entry, config)
	s.indexDeadLetters(m)
	before := m.view
	before.leave(m)
	m.view, m.next, m.filters, m.nextFilters = m.next, nil, nil, nil
	m.view.join(m)
	if refiltered {
		s.retention.Abandoned(before, owed)
	}
	s.Views.Release(before)
	m.noteConfig(config)
	updated := s.entry.Emit(effect.ConsumerUpdated)
	updated.Consumer, updated.Name = m.id, m.name
	s.entry.Result().Consumer = m.id
}

// noteBegin records that the present entry creates or resets a consumer.
func (s *Set) noteBegin(m *member) {
	m.begunAt = s.entry.Index
	m.beginSaved = s.entry.Rules.Has(rules.ConsumerBeginSaved)
}

func (s *Set) reset(c *command.Command, m *member) {
	owed := m.state.LowestOwed()
	seq, err := m.state.Reset(s.entry, c.StreamSeq)
	if err != nil {
		s.entry.Reject(err)
		return
	}
	s.noteBegin(m)
	m.wasReset = true
	s.retention.Abandoned(m.view, owed)
	r := s.entry.Result()
	r.Consumer, r.Seq = c.Consumer, seq
}

func (s *Set) delete(c command.DeleteConsumerArgs) {
	m := s.findName(c.Name)
	if m == nil || c.ID != 0 && c.ID != m.id {
		s.entry.Reject(jsapi.CodeConsumerNotFound.Err())
		return
	}
	m.view.leave(m)
	s.remove(m)
	s.retention.Abandoned(m.view, m.state.LowestOwed())
	s.Views.Release(m.view)
	s.noteOrphans(m.state.Config().DeadLetterSubject())
	s.noteDeleted(m)
	s.entry.Result().Consumer = m.id
}

// noteDeleted tells the next checkpoint and the server that a consumer is gone.
func (s *Set) noteDeleted(m *member) {
	s.dirty.Add(section.Consumer | m.id)
	deleted := s.entry.Emit(effect.ConsumerDeleted)
	deleted.Consumer, deleted.Name = m.id, m.name
}

// restore adds a consumer from an archive, with the progress that it had there.
func (s *Set) restore(c command.RestoreConsumerArgs) {
	config, err := jsapi.ParseConsumerConfig(c.Config)
	progress, malformed := consumer.ParseProgress(c.Progress)
	switch {
	case !s.config.Restoring() || err != nil || malformed != nil:
		s.entry.Reject(jsapi.CodeBadRequest.Err())
		return
	case s.findName(c.Name) != nil: // a retry
		s.entry.Result().Consumer = s.findName(c.Name).id
		return
	}
	before := len(s.entry.Out.Effects)
	s.create(c.Name, config, 0, 0)
	if m := s.findName(c.Name); m != nil {
		if !s.entry.Rules.Has(rules.RestoreKeepsAllExhausted) {
			progress.Exhausted = slices.DeleteFunc(progress.Exhausted, func(o consumer.Outstanding) bool {
				return o.Seq > progress.Delivered.Stream || !m.view.From(o.Seq).Contains(o.Seq)
			})
		}
		if s.modify(m).Resume(&progress, s.entry.Rules) {
			s.markRefiltered(m)
		}
		for i := range s.entry.Out.Effects[before:] {
			if f := &s.entry.Out.Effects[before+i]; f.Kind == effect.Result {
				f.Count = uint64(m.state.NumAckPending())
			}
		}
	}
}
