package features

import (
	"encoding/json"
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/sim/internal/scenario"
)

// stage is what the client knows of the copy while that is staged, as by "weir import --follow".
type stage struct {
	// lastSeq is the last sequence of the archives that it has confirmed.
	lastSeq uint64
	// mayTrimLate is set if a trim, which removes consumers, may run beside a last archive, because one of them had no clear outcome.
	mayTrimLate bool
}

const (
	stageIdentity = "0badcafe"
	stageLabel    = stageIdentity + ":simulated"
)

func (b *backupRun) copyName() string { return b.spec.Name + "_COPY" }

// archiveOf returns an archive for the copy.
func (b *backupRun) archiveOf(c contents) *Archive {
	pause := time.Duration(b.spec.EveryMillis) * time.Millisecond
	return &Archive{Config: b.updatedConfig(b.copyName()), ChunkBytes: archiveChunkBytes, Pause: pause, data: c.encode()}
}

func (b *backupRun) restoreAtOnce(done func()) {
	b.archiveOf(b.point).Restore(b.client, func(refusal string) {
		if refusal != "" {
			b.expect(false, "restore-refused", "the backup of %s cannot be restored: %s", b.spec.Name, refusal)
			b.finished = true
			return
		}
		done()
	})
}

// askStage sends one request about the staged copy. done gets nil unless it succeeds.
func (b *backupRun) askStage(action string, trim jsapi.Trim, done func(*jsapi.RestoreResponse)) {
	stage := jsapi.StageRequest{Action: action, Label: stageLabel, Trim: trim}
	request := apiRequest("STREAM.RESTORE."+b.copyName(), object{"config": b.updatedConfig(b.copyName()), "weir_stage": stage})
	request.Wait = scenario.AnswerMax
	b.client.Once(request, func(a *scenario.Answer) {
		var r jsapi.RestoreResponse
		if refused(a) || json.Unmarshal(a.Payload, &r) != nil || r.Staged == nil {
			done(nil)
			return
		}

		last := r.Staged.State.LastSeq
		b.expect(last >= b.stage.lastSeq, "restore", "the staged %s has gone back from sequence %d to %d", b.copyName(), b.stage.lastSeq, last)
		done(&r)
	})
}

// sendToStage makes one attempt to send what the staged copy lacks of the point.
func (b *backupRun) sendToStage(action string, done func(ok bool)) {
	b.askStage(action, jsapi.Trim{}, func(r *jsapi.RestoreResponse) {
		if r == nil {
			done(false)
			return
		}

		rest := b.point
		rest.messages = slices.DeleteFunc(slices.Clone(rest.messages), func(m archived) bool { return m.seq <= r.Staged.State.LastSeq })
		if action == jsapi.StageAppend {
			rest.consumers = nil
		}
		a := b.archiveOf(rest)
		a.upload(b.client, r.DeliverSubject, a.data, func() { done(true) }, func(*scenario.Answer) {
			b.stage.mayTrimLate = b.stage.mayTrimLate || action == jsapi.StageFinish
			done(false)
		})
	})
}

// appendToStage brings the staged copy up to the point. It has to stay hidden.
func (b *backupRun) appendToStage(done func()) {
	b.sendToStage(jsapi.StageAppend, func(ok bool) {
		if !ok {
			b.poll(func() { b.appendToStage(done) })
			return
		}

		b.stage.lastSeq = b.point.state.LastSeq
		b.call(apiRequest("STREAM.INFO."+b.copyName(), nil), streamNotFound, func(r *reply) {
			b.expect(r.Error != nil, "restore", "the staged %s is visible before its last archive", b.copyName())
			done()
		})
	})
}

// finishStage removes what the original has lost and sends the last archive, until the copy is visible.
func (b *backupRun) finishStage(done func()) {
	failed := func() {
		b.call(apiRequest("STREAM.INFO."+b.copyName(), nil), streamNotFound, func(r *reply) {
			if r.Error == nil {
				done()
				return
			}
			b.poll(func() { b.finishStage(done) })
		})
	}

	b.askStage(jsapi.StageTrim, b.trim(), func(r *jsapi.RestoreResponse) {
		if r == nil {
			b.stage.mayTrimLate = true
			failed()
			return
		}
		b.sendToStage(jsapi.StageFinish, func(ok bool) {
			if !ok {
				failed()
				return
			}
			done()
		})
	})
}

// trim names each sequence that the point lacks in just one way: as before all messages, as before those of its subject, or by itself.
func (b *backupRun) trim() (trim jsapi.Trim) {
	begun, purges := map[string]bool{}, b.rand.Chance(600)
	for seq := uint64(backupFirstSeq); seq <= b.point.state.LastSeq; seq++ {
		switch subject := b.message(seq).Subject; {
		case b.point.find(seq) != nil:
			begun[subject] = true
		case purges && len(begun) == 0:
			trim.Below = seq + 1
		case purges && !begun[subject]:
			trim.Subjects = append(trim.Subjects, jsapi.PurgeRequest{Filter: subject, Sequence: seq + 1})
		default:
			trim.Ranges = append(trim.Ranges, [2]uint64{seq, seq})
		}
	}
	return trim
}
