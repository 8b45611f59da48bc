package scenario

import (
	"fmt"
	"slices"

	"weir/model/archive"
	"weir/sim/internal/plan"
)

// BackupRow is a backup and a restore under faults.
var BackupRow = Row{
	Name: "backup", PerMille: 150,
	Excludes: []Condition{Growth, Blackout},
	Plants:   []string{"restore-"},
	In:       func(p *plan.Plan) bool { return p.Backup != nil },
	Draw:     drawBackup,
	Start:    func(e *Env) Running { return Running{Done: StartBackup(e.Admin(), e.Plan.Backup).Done} },
}

func drawBackup(d *Draw) {
	p, r := d.Plan, d.Rand
	p.Backup = &plan.Backup{
		Name: "BACKUP", Replicas: min(max(p.Nodes, 1), 3), Count: r.Between(plan.BackupCountMin, 16),
		AtMillis: int64(r.Below(int(p.HealMillis)*2/3 + 1)), EveryMillis: int64(r.LogBetween(5, 1000)),
	}
}

// Backup backs up a stream and restores it under another name. It checks that the copy, whenever it appears, equals the original.
//
// Every request that prepares the original is idempotent, so one that arrives late can not change it after the backup.
type Backup struct {
	script
	spec *plan.Backup
	// attempts counts the backups, each of which has an inbox of its own.
	attempts int
	archive  []byte
}

const (
	backupFirstSeq = 100
	backupPending  = 3
	backupChunk    = 1024
)

// StartBackup creates and fills the original.
func StartBackup(client Client, spec *plan.Backup) *Backup {
	b := &Backup{script: script{client: client}, spec: spec}
	b.call(apiRequest("STREAM.CREATE."+spec.Name, b.config(spec.Name)), 0, func(*reply) { b.publish(0) })
	return b
}

func (b *Backup) copyName() string { return b.spec.Name + "_COPY" }

func (b *Backup) config(name string) object {
	return object{"name": name, "subjects": []string{name + ".>"}, "first_seq": backupFirstSeq, "num_replicas": b.spec.Replicas}
}

func (b *Backup) publish(n int) {
	name := b.spec.Name
	if n == b.spec.Count {
		consumer := object{"durable_name": "c", "ack_policy": "explicit", "max_ack_pending": backupPending}
		b.call(apiRequest("STREAM.MSG.DELETE."+name, object{"seq": backupFirstSeq + 1}), sequenceNotFound, func(*reply) {
			b.call(apiRequest("CONSUMER.CREATE."+name+".c", object{"stream_name": name, "config": consumer}), 0, func(*reply) { b.pull() })
		})
		return
	}
	payload := make([]byte, 300)
	for i := range payload { // incompressible, so that the archive takes several chunks
		payload[i] = byte(b.client.Key().Below(256, "backup", uint64(n), uint64(i)))
	}
	header := fmt.Appendf(nil, "NATS/1.0\r\nNats-Expected-Last-Sequence: %d\r\n\r\n", backupFirstSeq-1+n)
	b.call(Request{Subject: fmt.Sprint(name, ".", n%3), Header: header, Body: payload}, wrongLastSequence, func(*reply) { b.publish(n + 1) })
}

// pull takes messages without acknowledging them, until max_ack_pending is reached.
func (b *Backup) pull() {
	consumer := b.spec.Name + ".c"
	b.client.Pull(Pull{Consumer: consumer, Inbox: "_B.p", Batch: backupPending, ExpiresNanos: second, Each: func(*Answer) {}}, func(*Answer) {
		b.call(apiRequest("CONSUMER.INFO."+consumer, nil), 0, func(r *reply) {
			if r.AckPending < backupPending {
				b.retry(b.pull)
				return
			}
			b.client.At(b.spec.AtMillis*millisecond, b.snapshot)
		})
	})
}

// snapshot asks for an archive until a complete one has arrived. Chunks are core messages, which faults may drop.
func (b *Backup) snapshot() {
	if b.archive != nil {
		return
	}
	b.client.WhenReady(func() {
		b.attempts++
		inbox := fmt.Sprint("_B.s", b.attempts)
		var data []byte
		b.client.Subscribe(inbox, inbox, func(m *Answer) {
			data = append(data, m.Payload...)
			if len(m.Reply) > 0 {
				b.client.Respond(m, "")
			}
			if len(m.Payload) == 0 && b.archive == nil && complete(data) {
				b.archive = data
				b.restore()
			}
		})
		options := object{"deliver_subject": inbox, "chunk_size": backupChunk, "window_size": backupChunk}
		b.client.Once(apiRequest("STREAM.SNAPSHOT."+b.spec.Name, options), func(*Answer) {
			b.client.At(b.client.Now()+2*second, func() { b.retry(b.snapshot) })
		})
	})
}

func complete(data []byte) bool {
	var r archive.Reader
	r.Feed(data)
	for {
		if batch, err := r.Read(); err != nil || !batch.More {
			return err == nil && r.Complete() == nil
		}
	}
}

// restore sends the archive until the copy exists.
func (b *Backup) restore() {
	b.call(apiRequest("STREAM.INFO."+b.copyName(), nil), streamNotFound, func(r *reply) {
		if r.Error == nil {
			b.compare()
			return
		}
		b.client.Once(apiRequest("STREAM.RESTORE."+b.copyName(), object{"config": b.config(b.copyName())}), func(a *Answer) {
			begun, ok := succeeded(a)
			if !ok {
				b.retry(b.restore)
				return
			}
			b.send(begun.DeliverSubject, b.archive)
		})
	})
}

// send sends the rest of the archive in chunks, and then the empty message that ends it.
func (b *Backup) send(to string, rest []byte) {
	n := min(len(rest), backupChunk)
	b.client.Once(Request{Subject: to, Body: rest[:n]}, func(a *Answer) {
		switch _, ok := succeeded(a); {
		case n == 0 && ok:
			b.compare() // the restore was acknowledged, so the copy must exist
		case n > 0 && a != nil && a.Status == 0 && len(a.Payload) == 0:
			b.after(b.spec.EveryMillis, func() { b.send(to, rest[n:]) })
		default:
			b.retry(b.restore)
		}
	})
}

// compare compares the copy with the original: at once, and again after the faults have ended.
func (b *Backup) compare() {
	last := b.client.Steady()
	b.describe(b.copyName(), func(got []string) {
		b.describe(b.spec.Name, func(want []string) {
			b.expect(slices.Equal(got, want), "restore", "%s has %.60q, the original has %.60q", b.copyName(), got, want)
			if b.finished = last; !last {
				b.whenSteady(b.compare)
			}
		})
	})
}

// describe lists the state of a stream, that of its consumer, and its messages.
func (b *Backup) describe(name string, done func([]string)) {
	b.call(apiRequest("STREAM.INFO."+name, nil), 0, func(stream *reply) {
		b.call(apiRequest("CONSUMER.INFO."+name+".c", nil), consumerNotFound, func(c *reply) {
			lines := []string{fmt.Sprint(stream.State), fmt.Sprint(c.AckPending, " unacknowledged, ", c.Pending, " pending")}
			b.readAll(name, 1, func(r *reply) { lines = append(lines, fmt.Sprint(r.Message)) }, func() { done(lines) })
		})
	})
}
