package features

import (
	"fmt"
	"slices"
	"time"

	"weir/model/archive"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// BackupRow takes a series of incremental backups of a stream while it is written, consumed and updated. Each must show a moment between its
// request and its end (backup_judge.go). They are restored under another name, at once or in stages (backup_restore.go).
var BackupRow = scenario.Row{
	Name: "backup", PerMille: 200,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Plants:   []string{"restore-"},
	Buggify:  []string{"slow-backups"},
	In:       func(p *plan.Plan) bool { return p.Backup != nil },
	Draw:     drawBackup,
	Start:    startBackup,
}

func drawBackup(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	p.Backup = &plan.Backup{
		Name: "BACKUP", Replicas: p.SafeReplicas(), Count: r.Between(plan.BackupCountMin, 24),
		AtMillis: int64(r.Below(int(p.HealMillis)/2 + 1)), EveryMillis: int64(r.LogBetween(5, 500)),
		Tailed: p.Plant == "" && r.Chance(700),
	}
}

const (
	backupFirstSeq = 100
	backupRounds   = 3
	backupSubjects = 3
	// backupDelay puts a message off for far longer than any run, and than the steps of its clocks.
	backupDelay = 1000 * 3600 * second
)

// backupRun is the client. Each of its requests to the original may take effect twice, or late, without harm.
type backupRun struct {
	script
	spec *plan.Backup
	rand *keyed.Rand
	// fates are those of the messages that were sent, from backupFirstSeq on.
	fates []fate
	// point is what the backups so far add up to.
	point contents
	stage stage
}

// fate is what the client has asked for a message, and what it was told.
type fate struct {
	stored, delivered, delayed bool
	ackSent, acked             bool
	deletionSent, deleted      bool
}

func startBackup(e *scenario.Env) scenario.Running {
	b := &backupRun{script: script{client: e.Connect("")}, spec: e.Plan.Backup}
	b.rand = b.client.Key().Rand("backup steps")
	return b.run(b.story)
}

func (b *backupRun) story() {
	name, staged := b.spec.Name, b.rand.Chance(600)
	b.client.Ensure(apiRequest("STREAM.CREATE."+name, b.config(name)))
	b.client.Await(ensureConsumer(b.client, name+".c", second, ""))
	b.client.Await(ensureConsumer(b.client, name+".idle", second, ""))
	if b.spec.Tailed {
		b.client.Await(ensureConsumer(b.client, name+".tail", 60*second, ""))
	}
	b.publishShare(0)
	b.consume()

	b.client.SleepUntil(b.spec.AtMillis * millisecond)
	for round := 1; round <= backupRounds; round++ {
		b.round(round)
		if staged && round < backupRounds {
			b.appendToStage()
		}
	}
	if staged {
		b.finishStage()
	} else {
		b.restoreAtOnce()
	}

	b.compareCopy()
	b.client.AwaitSteady()
	b.compareCopy()
	b.compareReads()
}

func (b *backupRun) config(name string) object {
	return object{"name": name, "subjects": []string{name + ".>"}, "first_seq": backupFirstSeq, "num_replicas": b.spec.Replicas}
}

// updatedConfig allows fewer consumers than the stream has, which only an update or a restore may do.
func (b *backupRun) updatedConfig(name string) object {
	config := b.config(name)
	config["max_consumers"] = 1
	config["compression"] = keyed.Pick(b.rand, "none", "s2")
	return config
}

// round begins a backup and everything else within a few commits of each other.
func (b *backupRun) round(n int) {
	parts := []func(){b.backUp, b.consume, b.deleteOne, b.update, func() { b.publishShare(n) }}
	for i, part := range parts {
		parts[i] = func() {
			b.client.Sleep(time.Duration(b.rand.LogBetween(1, 50)) * time.Millisecond)
			part()
		}
	}
	if b.spec.Tailed {
		parts = append(parts, b.tail)
	}
	b.client.All(parts...)
}

// tail waits for the messages of a round. If a backup records this consumer later than the messages, the consumer is ahead of them.
func (b *backupRun) tail() {
	b.client.Fetch(scenario.Pull{
		Consumer: b.spec.Name + ".tail", Inbox: "_B.tail", Batch: b.spec.Count, ExpiresNanos: second / 4, Each: func(*scenario.Answer) {},
	})
}

// message returns the publish for a sequence. Its payload is incompressible, so that an archive takes several chunks.
func (b *backupRun) message(seq uint64) scenario.Request {
	m := numbered(fmt.Sprint(b.spec.Name, ".", seq%backupSubjects), seq)
	r := b.client.Key().Rand("backup payload", seq)
	for range 300 {
		m.Body = append(m.Body, byte(r.Below(256)))
	}
	return m
}

// publishShare publishes the messages of a round. Round 0 precedes the backups.
func (b *backupRun) publishShare(round int) {
	for i := len(b.fates); i < b.spec.Count*(round+1)/(backupRounds+1); i++ {
		b.fates = append(b.fates, fate{})
		b.client.Ensure(b.message(backupFirstSeq+uint64(i)), wrongLastSequence)
		b.fates[i].stored = true
	}
}

// consume pulls a few messages, and acknowledges each, puts it off for good, or leaves it.
func (b *backupRun) consume() {
	each := func(a *scenario.Answer) {
		d, _ := response.ParseDelivery(a.Reply)
		i := d.StreamSeq - backupFirstSeq
		if i >= uint64(len(b.fates)) {
			b.expect(false, "backup", "%s delivers sequence %d, which nobody has published", b.spec.Name, d.StreamSeq)
			return
		}
		b.fates[i].delivered = true
		if b.rand.Chance(300) {
			return
		}

		acks, body := b.rand.Chance(600), fmt.Sprintf(`-NAK {"delay":%d}`, backupDelay)
		if acks {
			b.fates[i].ackSent, body = true, "+ACK"
		}
		b.client.Once(scenario.Request{Subject: string(a.Reply), Body: []byte(body)}, func(a *scenario.Answer) {
			switch confirmed := a != nil && a.Status == 0 && len(a.Payload) == 0; {
			case confirmed && acks:
				b.fates[i].acked = true
			case confirmed:
				b.fates[i].delayed = true
			}
		})
	}
	pull := scenario.Pull{Consumer: b.spec.Name + ".c", Inbox: "_B.p", Batch: b.rand.Between(1, 4), Each: each}
	b.client.Fetch(pull)
}

// deleteOne deletes a message, most often at one of the ends, where the marks of an incremental backup are.
func (b *backupRun) deleteOne() {
	i := keyed.Pick(b.rand, 0, len(b.fates)-1, b.rand.Below(len(b.fates)), b.rand.Below(len(b.fates)))
	b.fates[i].deletionSent = true
	request := apiRequest("STREAM.MSG.DELETE."+b.spec.Name, object{"seq": backupFirstSeq + i, "no_erase": b.rand.Chance(600)})
	a := b.client.Request(request)
	if a.Succeeded() {
		b.fates[i].deleted = true
	}
}

func (b *backupRun) update() {
	b.client.Request(apiRequest("STREAM.UPDATE."+b.spec.Name, b.updatedConfig(b.spec.Name)))
}

// backUp takes the next backup, and judges the point that it makes with those before.
func (b *backupRun) backUp() {
	since, before := &archive.Since{}, slices.Clone(b.fates)
	if earlier := b.point.state.Increment; earlier != nil {
		since.Base = earlier.Base
	}
	if b.rand.Chance(250) {
		since.Below = backupFirstSeq + uint64(b.rand.Below(len(b.fates)))
	}

	a := takeBackup(b.client, b.spec.Name, object{"weir_since": since})
	next, _ := a.read()
	wrong := b.addIncrement(next, since)
	if wrong == "" {
		wrong = b.judgePoint(before)
	}
	if wrong != "" {
		b.expect(false, "backup", "the backup of %s up to sequence %d %s", b.spec.Name, next.state.LastSeq, wrong)
		b.stop()
	}
}
