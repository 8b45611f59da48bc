package integration

import (
	"fmt"
	"strings"
	"testing"
)

// sourcesOfO returns the sources of a stream that copies O. Each selection is a filter, or a filter and a destination with "=" between them.
func sourcesOfO(via string, selections ...string) string {
	var sources []string
	for _, selection := range selections {
		source := fmt.Sprintf(`{"name":"O","filter_subject":%q%s}`, selection, via)
		if filter, dest, renames := strings.Cut(selection, "="); renames {
			source = fmt.Sprintf(`{"name":"O","subject_transforms":[{"src":%q,"dest":%q}]%s}`, filter, dest, via)
		}
		sources = append(sources, source)
	}
	return `"sources":[` + strings.Join(sources, ",") + `]`
}

// createKeeping creates a stream O that keeps every message until it is copied.
func (r *copyRig) createKeeping(retention string) {
	r.t.Helper()
	r.create("O", `"subjects":["o.*"],"retention":"`+retention+`"`)
	if retention == "interest" {
		r.must("CONSUMER.CREATE.O.idle", `{"stream_name":"O","config":{"durable_name":"idle","ack_policy":"explicit"}}`)
	}
}

func TestChangedSourceNeitherSkipsNorRepeats(t *testing.T) {
	for _, c := range []struct {
		name string
		// Each step sets the sources, and then publishes one message to o.a and one to o.b.
		steps      []string
		want, left string
	}{
		{name: "widened", steps: []string{"o.a", "o.>"}, want: "a0 b0 a1 b1"},
		{name: "narrowed", steps: []string{"o.>", "o.a"}, want: "a0 b0 a1", left: "b1"},
		{name: "narrowed and widened again", steps: []string{"o.>", "o.b", "o.>"}, want: "a0 b0 b1 a1 a2 b2"},
		{name: "moved and widened", steps: []string{"o.b", "o.a", "o.*"}, want: "b0 a0 a1 b1 a2 b2"},
		{name: "renamed", steps: []string{"o.b=x", "o.b=y", "o.b"}, want: "b0 b1 b2", left: "a0 a1 a2"},
		{name: "widened after another source has gone", steps: []string{"o.b o.c", "o.b", "o.>"}, want: "b0 b1 a0 a1 a2 b2"},
	} {
		for _, retention := range []string{"limits", "interest", "workqueue"} {
			for _, restarts := range []bool{false, true} {
				t.Run(fmt.Sprint(c.name, " ", retention, " ", restarts), func(t *testing.T) {
					eachOriginKind(t, func(r *copyRig, via string) {
						r.createKeeping(retention)
						r.create("T", `"subjects":["t"]`)
						for i, step := range c.steps {
							r.update("T", sourcesOfO(via, strings.Fields(step)...))
							if restarts {
								r.reboot()
							}
							r.wait()
							r.publish(fmt.Sprintf("a%d b%[1]d", i))
							r.wait()
						}

						r.holds("T", c.want)
						if retention == "workqueue" {
							r.holds("O", c.left)
							r.hasConsumers("O", 1)
						}
					})
				})
			}
		}
	}
}

// The stream is full, so only the source's consumer keeps the messages while the source changes.
func TestInterestOutlastsAChangeOfTheSource(t *testing.T) {
	eachOriginKind(t, func(r *copyRig, via string) {
		const full = `"max_msgs":1,"discard":"new",`
		r.create("O", `"subjects":["o.*"],"retention":"interest"`)
		r.create("T", full+sourcesOfO(via, "o.*"))
		r.wait()
		r.publish("a1 a2 b1 a3")
		r.wait()

		r.update("T", full+sourcesOfO(via, "o.a"))
		r.wait()
		r.update("T", sourcesOfO(via, "o.a"))
		r.wait()
		r.holds("T", "a1 a2 a3")
		r.holds("O", "")
		r.hasConsumers("O", 1)
	})
}

func TestSecondSourceCopiesTheHistoryAgainAfterAChange(t *testing.T) {
	eachOriginKind(t, func(r *copyRig, via string) {
		r.createKeeping("limits")
		r.publish("a1")
		r.create("T", sourcesOfO(via, "o.a=x"))
		r.wait()
		r.update("T", sourcesOfO(via, "o.a=y"))
		r.wait()
		r.holds("T", "a1")

		r.update("T", sourcesOfO(via, "o.a=y", "o.a=z"))
		r.wait()
		r.update("T", sourcesOfO(via, "o.a=y", "o.a=w"))
		r.wait()
		r.holds("T", "a1 a1")
	})
}

// The consumer that is left from the first time of interest has passed b1, which the full stream has not copied when that retention returns.
func TestExternalSourceThatWasWidenedBetweenTwoTimesOfInterestSkipsNothing(t *testing.T) {
	r, via := newCopyRig(t), originKinds["external"]
	r.createKeeping("interest")
	r.create("T", sourcesOfO(via, "o.a"))
	r.publish("b1 a1")
	r.wait()

	r.update("O", `"subjects":["o.*"]`)
	r.update("T", `"max_msgs":1,"discard":"new",`+sourcesOfO(via, "o.*"))
	r.wait()
	r.update("O", `"subjects":["o.*"],"retention":"interest"`)
	r.reboot()
	r.update("T", sourcesOfO(via, "o.*"))
	r.wait()
	r.holds("T", "a1 b1")
}

// A source on nats-server does not recognize the messages that it has, so its consumer must not offer them again.
func TestOnlyASourceOnWeirGetsANewConsumerForNewFilters(t *testing.T) {
	r := newCopyRig(t)
	r.createKeeping("interest")
	r.publish("b1 a1")
	create := func(filter, start string) string {
		return r.must("CONSUMER.CREATE.O.JS_SRC_x."+filter, `{"stream_name":"O","config":{"name":"JS_SRC_x","direct":true,"sourcing":true,`+
			`"deliver_subject":"d","ack_policy":"none","flow_control":true,"idle_heartbeat":1000000000,"filter_subject":"`+filter+`"`+start+`}}`)
	}
	create("o.a", `,"deliver_policy":"by_start_sequence","opt_start_seq":2`)
	if got := create("o.b", ""); !strings.Contains(got, `"num_pending":0`) {
		t.Errorf("the consumer goes back: %s", got)
	}
}
