package stream

import (
	"fmt"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
)

// orphan leaves a message on the dead-letter subject of a consumer, and deletes the consumer.
func (r *ruleRun) orphan(subject string) {
	config := jsapi.ConsumerConfig{
		Durable: "C", Name: "C", AckPolicy: jsapi.AckExplicit, FilterSubject: "S.job", Metadata: map[string]string{jsapi.MetadataDeadLetter: subject},
	}
	r.do(command.PutConsumerArgs{Name: "C", Config: config.AppendJSON(nil)}.Command())
	r.do(command.Command{Kind: command.Publish, Subject: []byte(subject)})
	r.do(command.DeleteConsumerArgs{Name: "C"}.Command())
}

func TestDeadLettersOutliveTheirConsumerAndACheckpoint(t *testing.T) {
	acrossChange(t, rules.V16, plainConfig(), "[]", "[S.a 1 S.b 2]", func(r *ruleRun) string {
		for _, subject := range []string{"S.b", "S.a", "S.b"} {
			r.orphan(subject)
		}
		r.do(command.Command{Kind: command.Publish, Subject: []byte("S.a")}) // no dead letter
		r.reload()

		var counts []any
		for _, letters := range r.DeadLetters() {
			counts = append(counts, letters.Subject, letters.Msgs)
		}
		return fmt.Sprint(counts)
	})
}

func TestFormerDeadLetterSubjectsAreBounded(t *testing.T) {
	acrossChange(t, rules.V16, plainConfig(), [2]int{}, [2]int{OrphanedSubjectsMax, OrphanedSubjectsMax}, func(r *ruleRun) [2]int {
		for i := range OrphanedSubjectsMax + 1 {
			r.orphan(fmt.Sprint("S.dead.", i))
		}
		full := len(r.DeadLetters())

		// A subject without dead letters makes room.
		r.do(command.PurgeArgs{Filter: "S.dead.0"}.Command())
		r.orphan("S.dead.new")
		return [2]int{full, len(r.DeadLetters())}
	})
}
