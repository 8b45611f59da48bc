package stream

// The recorded logs in model/rules do not reach the rules in this file. Each test applies the same entries at the version before a change,
// as a replay does, and at the version of the change.

import (
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/section"
)

// ruleRun is a stream at one version of the rules.
type ruleRun struct {
	*Machine
	t   *testing.T
	now time.Duration
}

// acrossChange checks what a story returns at the version before that of a change, and at the version of the change.
func acrossChange[T comparable](t *testing.T, since rules.Version, config *jsapi.StreamConfig, before, after T, story func(*ruleRun) T) {
	t.Helper()
	for version, want := range map[rules.Version]T{since - 1: before, since: after} { // order-free: independent cases
		m := New(Options{Account: "A", Name: config.Name, Config: config, Incarnation: 3, Version: version})
		if got := story(&ruleRun{Machine: m, t: t, now: time.Second}); got != want {
			t.Errorf("version %v: got %v, want %v", version, got, want)
		}
	}
}

func plainConfig() *jsapi.StreamConfig {
	config := unlimited()
	config.Name, config.Subjects = "S", []string{"S.>"}
	return &config
}

func mirroringConfig() *jsapi.StreamConfig {
	config := plainConfig()
	config.Subjects, config.Mirror = nil, &jsapi.StreamSource{Name: "O"}
	return config
}

// accepts applies a command, and reports whether its result is a success.
func (r *ruleRun) accepts(c command.Command) bool {
	var out effect.List
	r.Apply(r.Applied()+1, command.Append(command.AppendHeader(nil, int64(r.now), 0), &c), &out)
	for _, e := range out.Effects {
		if e.Kind == effect.Result && e.Err != nil {
			return false
		}
	}
	return true
}

func (r *ruleRun) do(c command.Command) {
	r.t.Helper()
	if !r.accepts(c) {
		r.t.Fatalf("version %v: the command %v is refused", r.Version(), c.Kind)
	}
}

// copyNext copies the next message of the mirror's origin or of the archive. fields are pairs of a header's name and value.
func (r *ruleRun) copyNext(subject, payload string, fields ...string) {
	r.t.Helper()
	last := r.index.Last()
	c := command.Command{Kind: command.Copy, Subject: []byte(subject), Payload: []byte(payload)}
	c.Origin = command.Origin{Incarnation: r.Copied().Incarnation, After: last, Seq: last + 1, Time: int64(r.now)}
	for i := 0; i < len(fields); i += 2 {
		c.Header = header.Append(c.Header, fields[i], fields[i+1])
	}
	r.do(c)
}

func (r *ruleRun) reconfigure(config *jsapi.StreamConfig) {
	r.t.Helper()
	r.do(command.PutStreamArgs{Version: 2, Config: config.AppendJSON(nil)}.Command())
}

func putDirectConsumer(name string) command.Command {
	config := jsapi.ConsumerConfig{Name: name, Direct: true, AckPolicy: jsapi.AckNone, MaxDeliver: -1}
	return command.PutConsumerArgs{Name: name, Config: config.AppendJSON(nil)}.Command()
}

func TestIndexIsPackedFromVersion6(t *testing.T) {
	acrossChange(t, 6, plainConfig(), section.Version, section.VersionPacked, func(r *ruleRun) byte {
		r.do(command.Command{Kind: command.Publish, Subject: []byte("S.a")})
		rows, _ := r.AppendSection(nil, section.Rows)
		return rows[0]
	})
}

func TestDirectConsumerLeavesRoomForAnotherFromVersion6(t *testing.T) {
	acrossChange(t, 6, plainConfig(), false, true, func(r *ruleRun) bool {
		r.do(putDirectConsumer("direct"))

		ordinary := putConsumer("ordinary", "").Args.(command.PutConsumerArgs)
		ordinary.AccountMax = 1
		return r.accepts(ordinary.Command())
	})
}

func TestRestoreTakesTheLastPositionOfASourceFromVersion6(t *testing.T) {
	acrossChange(t, 6, plainConfig().ForRestore("token"), 9, 4, func(r *ruleRun) uint64 {
		r.do(command.FollowSourceArgs{Source: "O", After: 9}.Command())
		r.do(command.FollowSourceArgs{Source: "O", After: 4}.Command())
		return r.Sourced("O").Through
	})
}

func TestMirrorWithMessagesFollowsARestoredOriginFromVersion6(t *testing.T) {
	acrossChange(t, 6, mirroringConfig(), false, true, func(r *ruleRun) bool {
		r.do(command.FollowArgs{Incarnation: 7}.Command())
		r.copyNext("S.a", "")
		return r.accepts(command.FollowArgs{Incarnation: 8, Previous: 7, After: 1, Continues: true}.Command())
	})
}

func TestRestartOfAMirrorSkipsASequenceOfADirectConsumerFromVersion6(t *testing.T) {
	acrossChange(t, 6, mirroringConfig(), 0, 1, func(r *ruleRun) uint64 {
		r.do(command.FollowArgs{Incarnation: 7}.Command())
		r.do(putDirectConsumer("direct"))
		r.do(command.FollowArgs{Incarnation: 8, Previous: 7}.Command())
		return r.ConsumerByName("direct").Delivered().Consumer
	})
}

// The filter of the remaining consumer selects all subjects of the stream, which once made the sweep end at that consumer's cursor.
func TestSweepPassesAConsumerWithAFilterFromVersion6(t *testing.T) {
	config := plainConfig()
	config.Retention = jsapi.InterestRetention
	acrossChange(t, 6, config, 0, 1, func(r *ruleRun) int {
		r.do(putConsumer("stays", "S.>"))
		r.do(putConsumer("goes", "S.a"))
		for range SweepMax + 1 {
			r.do(command.Command{Kind: command.Publish, Subject: []byte("S.a")})
		}
		r.do(command.DeleteConsumerArgs{Name: "goes"}.Command())
		return r.interest.Sweeps()
	})
}

func TestPromotedMirrorSkipsAFinishedScheduleFromVersion6(t *testing.T) {
	acrossChange(t, 6, mirroringConfig(), 1, 0, func(r *ruleRun) int {
		r.do(command.FollowArgs{Incarnation: 7}.Command())
		r.copyNext("S.a", "", "Nats-Schedule", "@at 1970-01-01T00:00:05Z", "Nats-Schedule-Target", "S.to")
		r.copyNext("S.to", "", "Nats-Scheduler", "S.a", "Nats-Schedule-Next", "purge")

		promoted := plainConfig()
		promoted.AllowMsgSchedules, promoted.AllowRollup = true, true
		r.reconfigure(promoted)
		return len(r.DueSchedules(int64(time.Hour), 10))
	})
}

func TestRestoredEndOfAScheduleRemovesNothingFromVersion8(t *testing.T) {
	config := plainConfig()
	config.AllowRollup = true
	acrossChange(t, 8, config.ForRestore("token"), 1, 2, func(r *ruleRun) uint64 {
		r.copyNext("S.a", "")
		r.copyNext("S.to", "", "Nats-Scheduler", "S.a", "Nats-Schedule-Next", "purge")
		return r.State().Msgs
	})
}

func TestCopiedTTLAppliesOnceItIsAllowedFromVersion8(t *testing.T) {
	acrossChange(t, 8, mirroringConfig(), 1, 0, func(r *ruleRun) uint64 {
		r.do(command.FollowArgs{Incarnation: 7}.Command())
		r.copyNext("S.a", "", "Nats-TTL", "1s")

		allowed := mirroringConfig()
		allowed.AllowMsgTTL = true
		r.reconfigure(allowed)
		r.now = time.Hour
		r.do(command.Command{Kind: command.Tick})
		return r.State().Msgs
	})
}

func TestCheckpointHasForwardedResultsFromVersion10(t *testing.T) {
	acrossChange(t, 10, plainConfig(), false, true, func(r *ruleRun) bool {
		entry := command.AppendPublish(command.AppendHeader(nil, int64(r.now), 0), []byte("S.a"), nil, nil)
		entry = command.AppendForwarded(entry, []command.Run{{Count: 1, Sender: command.Sender{Server: 2, Boot: 1, Number: 1, Oldest: 1}}})
		r.Apply(1, entry, &effect.List{})
		return !copyOf(t, r.Machine).results.Empty()
	})
}

func TestCheckpointSaysWhereAConsumerBeganFromVersion10(t *testing.T) {
	acrossChange(t, 10, plainConfig(), 0, 1, func(r *ruleRun) uint64 {
		r.do(putConsumer("c", ""))
		return copyOf(t, r.Machine).ConsumerBegunAt(1)
	})
}

func TestRestartOfAMirrorForgetsItsUploadsFromVersion15(t *testing.T) {
	config := mirroringConfig()
	config.Name, config.Mirror.Name = "OBJ_b", "OBJ_b"
	config.Mirror.External = &jsapi.ExternalStream{APIPrefix: "$JS.hub.API"}
	acrossChange(t, 15, config, 1, 0, func(r *ruleRun) int {
		r.do(command.FollowArgs{Incarnation: 7}.Command())
		r.copyNext("$O.b.C.u", "chunk")
		r.copyNext("$O.b.M.o", `{"nuid":"u","chunks":1}`)
		r.do(command.PurgeArgs{}.Command())
		r.do(command.FollowArgs{Incarnation: 8, Previous: 7}.Command())
		return r.uploads.Len()
	})
}

func TestHiddenSubjectsKeepTheirNamesFromVersion17(t *testing.T) {
	config := plainConfig().Hiding([]string{"*.secret", "not..valid"})
	config.SubjectTransform = &jsapi.SubjectTransform{Source: ">", Destination: "T.>"}
	for subject, after := range map[string]string{"O.secret": "O.secret", "O.open": "T.O.open", "S.secret": "T.S.secret"} { // order-free: cases
		acrossChange(t, 17, config, "T."+subject, after, func(r *ruleRun) string {
			predicted := string(r.Estimator().CertainSubject([]byte(subject)))
			r.do(command.Command{Kind: command.Publish, Subject: []byte(subject)})
			if r.index.Subjects.Last([]byte(predicted)) != 1 {
				t.Errorf("version %v: %s is not stored under %s, as was predicted", r.Version(), subject, predicted)
			}
			return predicted
		})
	}
}
