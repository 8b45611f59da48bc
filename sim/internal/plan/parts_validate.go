package plan

import (
	"fmt"
	"slices"
)

// scriptStepsMax bounds the steps of a script.
const scriptStepsMax = 1000

func validateScripts(p *Plan) error {
	for _, s := range []*Script{p.Pipeline, p.PubSub, p.Bounds, p.Objects, p.Async, p.MQTT} {
		if s != nil && (len(s.Steps) > scriptStepsMax || s.AtMillis < 0 || s.AtMillis > HealMillisMax || s.EveryMillis < 0) {
			return fmt.Errorf("%w: a script of %d steps, every %d ms from %d ms on", ErrInvalid, len(s.Steps), s.EveryMillis, s.AtMillis)
		}
	}
	return nil
}

// QueuesMax bounds the queues of a plan.
const QueuesMax = 2

func validateQueues(p *Plan) error {
	if len(p.Queues) > QueuesMax {
		return fmt.Errorf("%w: %d queues", ErrInvalid, len(p.Queues))
	}
	for i := range p.Queues {
		if q := &p.Queues[i]; q.Keys < 1 || q.Count < 0 || q.Count > OpsMax || len(q.Consumers) == 0 || q.AtMillis > HealMillisMax {
			return fmt.Errorf("%w: queue %d with %d messages", ErrInvalid, i, q.Count)
		}
	}
	return nil
}

// batchesMax bounds the batches of a plan.
const batchesMax = 64

func validateBatches(p *Plan) error {
	if p.Batches == nil {
		return nil
	}
	if len(p.Batches.Batches) > batchesMax {
		return fmt.Errorf("%w: %d batches", ErrInvalid, len(p.Batches.Batches))
	}
	for i, b := range p.Batches.Batches {
		if b.AtMillis < 0 || b.AtMillis > HealMillisMax || b.GapMillis < 0 || b.Count < 1 || b.Count > batchesMax || b.Spoiled > b.Count {
			return fmt.Errorf("%w: batch %d", ErrInvalid, i)
		}
	}
	return nil
}

func validateSingleClients(p *Plan) error {
	if len(p.Solos) > singleClientsMax {
		return fmt.Errorf("%w: %d solos", ErrInvalid, len(p.Solos))
	}
	for i := range p.Solos {
		if s := &p.Solos[i]; len(s.Steps) > singleClientStepsMax || s.AtMillis < 0 || s.AtMillis > HealMillisMax || s.EveryMillis < 0 {
			return fmt.Errorf("%w: solo %d with %d steps", ErrInvalid, i, len(s.Steps))
		}
	}
	return nil
}

// randomConfigStepsMax bounds the steps of a RandomConfig.
const randomConfigStepsMax = 1000

func validateRandomConfig(p *Plan) error {
	if m := p.Medley; m != nil && (len(m.Steps) > randomConfigStepsMax || m.AtMillis < 0 || m.AtMillis > HealMillisMax || m.EveryMillis < 0) {
		return fmt.Errorf("%w: a medley of %d steps", ErrInvalid, len(m.Steps))
	}
	return nil
}

// ttlMessagesMax bounds the messages of a plan that have TTLs.
const ttlMessagesMax = 64

func validateTTLStream(p *Plan) error {
	if p.Lives == nil {
		return nil
	}
	if len(p.Lives.Messages) > ttlMessagesMax {
		return fmt.Errorf("%w: %d messages with life times", ErrInvalid, len(p.Lives.Messages))
	}
	for i, l := range p.Lives.Messages {
		if l.AtMillis < 0 || l.AtMillis > HealMillisMax || l.Seconds < 0 || l.Seconds > 60 {
			return fmt.Errorf("%w: life time %d", ErrInvalid, i)
		}
	}
	return nil
}

// schedulesMax bounds the schedules of a plan.
const schedulesMax = 32

func validateSchedules(p *Plan) error {
	if p.Schedules == nil {
		return nil
	}
	if len(p.Schedules.Each) > schedulesMax {
		return fmt.Errorf("%w: %d schedules", ErrInvalid, len(p.Schedules.Each))
	}
	for i, s := range p.Schedules.Each {
		if s.AtMillis < 0 || s.AtMillis > HealMillisMax || s.Seconds < 1 || s.Seconds > 60 {
			return fmt.Errorf("%w: schedule %d", ErrInvalid, i)
		}
	}
	return nil
}

// additionsMax bounds the additions of a plan.
const additionsMax = 100

func validateCounters(p *Plan) error {
	if p.Counters == nil {
		return nil
	}
	if len(p.Counters.Adds) > additionsMax {
		return fmt.Errorf("%w: %d additions to counters", ErrInvalid, len(p.Counters.Adds))
	}
	for i, a := range p.Counters.Adds {
		if a.AtMillis < 0 || a.AtMillis > HealMillisMax || a.Spoiled && !a.Batch {
			return fmt.Errorf("%w: addition %d", ErrInvalid, i)
		}
	}
	return nil
}

// movesMax bounds the messages of a Move.
const movesMax = 128

func validateMove(p *Plan) error {
	if m := p.Move; m != nil && (m.Count < 0 || m.Count > movesMax || m.AtMillis < 0 || m.AtMillis > HealMillisMax) {
		return fmt.Errorf("%w: move of %d messages", ErrInvalid, m.Count)
	}
	return nil
}

func (j *Jobs) validate() error {
	if j != nil && (min(j.Count, j.Keys, j.Workers) < 1 || max(j.Count, j.Keys, j.Workers) > jobsMax || j.PerSubject < 0 || !inRun(j.EveryMillis)) {
		return fmt.Errorf("%w: jobs %+v", ErrInvalid, *j)
	}
	return nil
}

func (b *Backup) validate() error {
	if b != nil && (b.Count < BackupCountMin || b.Count > jobsMax || !inRun(b.AtMillis) || !inRun(b.EveryMillis)) {
		return fmt.Errorf("%w: backup %+v", ErrInvalid, *b)
	}
	return nil
}

// inRun reports whether a time or a duration fits into a run.
func inRun(millis int64) bool { return millis >= 0 && millis <= HealMillisMax }

func (s *Sourcing) validate() error {
	if s == nil {
		return nil
	}
	known := slices.Contains([]string{"", ViaAccount, ViaDomain}, s.Via) && slices.Contains(Retentions, s.Retention)
	if !known || s.Split && (s.Mirror || s.Durable) || s.Count < 1 || s.Count > jobsMax || !inRun(s.EveryMillis) {
		return fmt.Errorf("%w: sourcing %+v", ErrInvalid, *s)
	}
	return nil
}

// graphStreamsMax bounds the streams of a Graph.
const graphStreamsMax = 8

func (g *Graph) validate() error {
	if g == nil {
		return nil
	}
	known := slices.Contains([]string{"", ViaAccount, ViaDomain}, g.Via)
	if !known || g.Streams < 1 || g.Streams > graphStreamsMax || g.Replicas < 1 || len(g.Steps) > scriptStepsMax || !inRun(g.EveryMillis) {
		return fmt.Errorf("%w: a graph of %d streams with %d steps", ErrInvalid, g.Streams, len(g.Steps))
	}
	return nil
}

func (q *Quiet) validate() error {
	if q != nil && (!slices.Contains(Timers, q.Timer) || q.Replicas < 1 || !inRun(q.DueMillis)) {
		return fmt.Errorf("%w: quiet %+v", ErrInvalid, *q)
	}
	return nil
}

func (l *LastByte) validate() error {
	if l != nil && (!slices.Contains(Remedies, l.Remedy) || l.Replicas < 1 || !inRun(l.CrashMicros/1000)) {
		return fmt.Errorf("%w: last byte %+v", ErrInvalid, *l)
	}
	return nil
}
