package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
)

// externalO reaches the stream O through the server's own domain.
const externalO = `{"name":"O","external":{"api":"$JS.D.API"}}`

type externalRig struct{ *rig }

func newExternalRig(t *testing.T, retention string) externalRig {
	r := externalRig{newRig(t, func(c *engine.Config) { c.JetStream.Domain = "D" })}
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\n")
	r.api("STREAM.CREATE.O", `{"name":"O","subjects":["o"],"retention":"`+retention+`"}`)
	return r
}

// publishAndExpect publishes n messages to O, lets 16 seconds pass, and checks the number of messages in O and in its copy T.
func (r externalRig) publishAndExpect(n int, inOrigin, inCopy float64) {
	r.t.Helper()
	for range n {
		r.pub(1, "o", "", "x")
	}
	for range 64 {
		r.now.Mono += 25e7
		r.node.Step(event.Input{})
		r.settle()
	}
	r.read(1) // discards PING
	r.send(1, "PONG\r\n")
	for name, want := range map[string]float64{"O": inOrigin, "T": inCopy} {
		if info := r.api("STREAM.INFO."+name, ""); info["state"].(map[string]any)["messages"] != want {
			r.t.Fatalf("want %v messages in %s: %v", want, name, info)
		}
	}
}

func (r externalRig) expectConsumers(want int) {
	r.t.Helper()
	if names := r.api("CONSUMER.NAMES.O", "")["consumers"].([]any); len(names) != want {
		r.t.Fatalf("the origin has the consumers %v, want %d", names, want)
	}
}

func TestExternalOriginsOfEachRetention(t *testing.T) {
	gate.Only(t, "starts many servers")

	for retention, left := range map[string]float64{"limits": 2500, "workqueue": 0, "interest": 0} {
		r := newExternalRig(t, retention)
		r.api("STREAM.CREATE.T", `{"name":"T","sources":[`+externalO+`]}`)
		r.publishAndExpect(2500, left, 2500) // more than max_ack_pending
		if r.api("STREAM.DELETE.T", ""); left == 0 {
			r.expectConsumers(0)
		}
	}
}

func TestExternalWorkQueueKeepsUncopiedMessages(t *testing.T) {
	const config = `{"name":"T","discard":"new","max_msgs":%d,"sources":[%s]}`
	r := newExternalRig(t, "workqueue")
	r.api("STREAM.CREATE.T", fmt.Sprintf(config, 3, externalO))
	r.publishAndExpect(3, 0, 3)
	r.publishAndExpect(2, 2, 3)
	r.api("STREAM.UPDATE.T", fmt.Sprintf(config, 9, externalO))
	r.publishAndExpect(0, 0, 5)

	// A second source of the same name changes the name of the consumer.
	r.api("STREAM.UPDATE.T", fmt.Sprintf(config, 9, externalO+`,{"name":"O","external":{"api":"$JS.E.API"}}`))
	r.publishAndExpect(1, 0, 6)
	r.expectConsumers(1)
	r.api("STREAM.UPDATE.T", fmt.Sprintf(config, 9, ""))
	r.expectConsumers(0)
}

func TestExternalOriginThroughTheUsersConsumer(t *testing.T) {
	r := newExternalRig(t, "workqueue")
	r.api("CONSUMER.CREATE.O.C", `{"stream_name":"O","config":{"durable_name":"C","deliver_subject":"d","ack_policy":"flow_control"}}`)
	r.api("STREAM.CREATE.T", `{"name":"T","mirror":{"name":"O","external":{"api":"$JS.D.API"},"consumer":{"name":"C","deliver_subject":"d"}}}`)
	r.publishAndExpect(5, 0, 5)
	r.api("STREAM.DELETE.T", "")
	r.expectConsumers(1)
}

func TestExternalOriginIsRecreated(t *testing.T) {
	recreate := func(copies string) externalRig {
		r := newExternalRig(t, "workqueue")
		r.api("STREAM.CREATE.T", `{"name":"T",`+copies+`}`)
		r.publishAndExpect(5, 0, 5)
		r.api("STREAM.DELETE.O", "")
		r.now.Wall += 16e9
		r.api("STREAM.CREATE.O", `{"name":"O","subjects":["o"],"retention":"workqueue"}`)
		return r
	}
	recreate(`"sources":[`+externalO+`]`).publishAndExpect(2, 0, 7)

	r := recreate(`"mirror":` + externalO)
	r.publishAndExpect(2, 2, 5)
	if info := fmt.Sprint(r.api("STREAM.INFO.T", "")["mirror"]); !strings.Contains(info, "recreated") {
		t.Errorf("the mirror reports %s", info)
	}
	r.api("STREAM.PURGE.T", "")
	r.publishAndExpect(0, 0, 2)
}

func TestRefusedUpdateDoesNotResetASourcingConsumer(t *testing.T) {
	const request = `{"stream_name":"O","action":%q,"config":{"durable_name":"C","deliver_subject":"d","ack_policy":"flow_control",` +
		`"sourcing":true,"description":%[1]q}}`
	r := newExternalRig(t, "workqueue")
	r.api("CONSUMER.CREATE.O.C", fmt.Sprintf(request, ""))
	r.open(2, `"headers":true`)
	r.send(2, "SUB d 1\r\n")
	r.pub(1, "o", "", "payload")
	if got := r.read(2); !strings.Contains(got, "payload") {
		t.Fatalf("delivered %q", got)
	}
	for _, action := range []string{"create", "update"} {
		accepted := r.api("CONSUMER.CREATE.O.C", fmt.Sprintf(request, action))["error"] == nil
		if reset := strings.Contains(r.read(2), "payload"); accepted != (action == "update") || reset != accepted {
			t.Errorf("%s: accepted %t, reset %t", action, accepted, reset)
		}
	}
}

// TestCopyAndExternalOriginAreDeletedTogether covers the request to delete the consumer, which reaches the API while the catalog is ahead
// of the groups.
func TestCopyAndExternalOriginAreDeletedTogether(t *testing.T) {
	const (
		deleteCopy   = "PUB $JS.API.STREAM.DELETE.T x 0\r\n\r\n"
		deleteOrigin = "PUB $JS.API.STREAM.DELETE.O x 0\r\n\r\n"
		createOrigin = "PUB $JS.API.STREAM.CREATE.O x 12\r\n{\"name\":\"O\"}\r\n"
	)
	for _, requests := range []string{deleteCopy + deleteOrigin, deleteOrigin + deleteCopy, deleteCopy + deleteOrigin + createOrigin} {
		r := newExternalRig(t, "workqueue")
		r.api("STREAM.CREATE.T", `{"name":"T","sources":[`+externalO+`]}`)
		r.publishAndExpect(1, 0, 1)
		r.send(1, "SUB x 2\r\n"+requests)
		if got := r.read(1); strings.Count(got, `"success":true`) != 2 {
			t.Errorf("%q: got %q", requests, got)
		}
	}
}

func TestExternalMirrorAnswersDirectGetsIfAskedTo(t *testing.T) {
	for _, direct := range []bool{true, false} {
		r := newExternalRig(t, "limits")
		r.api("STREAM.CREATE.T", fmt.Sprintf(`{"name":"T","mirror":%s,"mirror_direct":%v}`, externalO, direct))
		r.publishAndExpect(1, 1, 1)
		r.api("STREAM.DELETE.O", "")
		r.restart()
		r.open(1, `"headers":true`)
		r.send(1, "SUB answer 1\r\n")
		r.pub(1, "$JS.API.DIRECT.GET.O.o", "answer", "")
		if got := r.read(1); strings.Contains(got, "Nats-Stream: T") != direct {
			t.Errorf("mirror_direct %v: %q", direct, got)
		}
	}
}

func TestExternalMirrorWithTheNameOfItsOriginAnswersDirectGets(t *testing.T) {
	r := newExternalRig(t, "limits")
	r.api("STREAM.CREATE.T", `{"name":"T","mirror":{"name":"T","external":{"api":"$JS.E.API"}},"mirror_direct":true}`)
	r.api("STREAM.PURGE.T", `{"seq":5}`) // as if it had copied four messages
	r.pub(1, "$JS.API.DIRECT.GET.T.o", "answer", "")
	if got := r.read(1); !strings.Contains(got, "404 Message Not Found") {
		t.Errorf("got %q", got)
	}
}
