package scheduler

import (
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/effect"
)

func TestAcksBehindALastFailureAroundTheirBound(t *testing.T) {
	for n := behindMax - 1; n <= behindMax+1; n++ {
		w, r := newWorld(t)
		w.publish("S.job", "", "x")
		config := `{"durable_name":"C","ack_policy":"explicit","ack_wait":1000000000,"metadata":{"weir.dead_letter_subject":"S.dead"}}`
		w.apply(new(command.PutConsumerArgs{Name: "C", Config: []byte(config)}.Command()))
		state := w.machine.ConsumerByName("C")
		w.apply(&command.Command{Kind: command.Deliver, Consumer: state.ID(), Count: 1})
		var confirmed, want []int
		refused := 0
		for i := range 1 + n {
			term := command.Command{Kind: command.Term, Consumer: state.ID(), StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1}
			done := func(result *effect.Effect) {
				if result != nil && result.Err != nil {
					refused++
					return
				}
				confirmed = append(confirmed, i)
			}
			if !r.ProposeAck(1, state, &term, done) {
				t.Fatalf("ack %d is left to the caller, and would overtake the others", i)
			}
			if i <= behindMax {
				want = append(want, i)
			}
		}
		w.read()
		w.commit()
		if len(confirmed)+refused != 1+n {
			t.Errorf("%d acks behind: only %d have had a result", n, len(confirmed)+refused)
		}
		if !slices.Equal(confirmed, want) || w.last("S.dead") != "x" || w.machine.State().Msgs != 2 || len(r.failing) > 0 {
			t.Errorf("%d acks behind: confirmed %v; %d messages, %d failures left", n, confirmed, w.machine.State().Msgs, len(r.failing))
		}
	}
}
