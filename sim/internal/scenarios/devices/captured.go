package devices

import (
	"fmt"
	"slices"
	"strings"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// capturedTopics begins the topics that the stream KEPT captures.
const capturedTopics = "kept/"

// noMessage is the error code of a read behind the end of a stream.
const noMessage = 10037

// reply is what the API answers.
type reply struct {
	Error   *response.Error `json:"error"`
	Message struct {
		Seq  uint64 `json:"seq"`
		Data []byte `json:"data"`
	} `json:"message"`
	State struct {
		Messages int `json:"messages"`
	} `json:"state"`
	Sessions []struct {
		ClientID    string `json:"client_id"`
		Queued      int    `json:"queued"`
		QueuedBytes int    `json:"queued_bytes"`
		InFlight    int    `json:"in_flight"`
		Dropped     int    `json:"dropped"`
	} `json:"sessions"`
}

// call repeats a request to the API until it succeeds or finds no message.
func (f *Fleet) call(subject, body string) *reply {
	for {
		var r reply
		a := f.client.Insist(scenario.API(subject, "%s", body))
		if a.Succeeded(noMessage) && a.Decode(&r) {
			return &r
		}
		f.sleep(pollEvery)
	}
}

func (f *Fleet) createCapturingStream() {
	const config = `{"name":"KEPT","subjects":["kept.>"],"num_replicas":%d,"duplicate_window":3600000000000}`
	f.call("STREAM.CREATE.KEPT", fmt.Sprintf(config, f.plan.SafeReplicas()))
}

// judgeCapturingStream checks that the stream has what was acknowledged, and a message of QoS 2 once.
func (f *Fleet) judgeCapturingStream() {
	stored := f.readCaptured()

	// A clock that jumps can end the duplicate window.
	skewed := slices.ContainsFunc(f.plan.Cluster.ClocksMillis, func(offset int64) bool { return offset != 0 })
	windowHolds := (!skewed || f.plan.ClocksAgree()) && !f.hasFault(plan.FaultClock)
	for _, m := range f.sent {
		if strings.HasPrefix(m.topic, capturedTopics) {
			f.expect(stored[m.payload] > 0 || !m.due, "mqtt-lost", "%s was acknowledged, and is not in the stream that captures it", m.payload)
			f.expect(stored[m.payload] < 2 || m.qos < 2 || !windowHolds, "mqtt-doubled", "a stream has stored %s twice at QoS 2", m.payload)
		}
	}
}

// readCaptured counts how often the stream has each payload.
func (f *Fleet) readCaptured() map[string]int {
	stored := map[string]int{}
	for seq := uint64(1); ; {
		r := f.call("STREAM.MSG.GET.KEPT", fmt.Sprintf(`{"seq":%d,"next_by_subj":">"}`, seq))
		if r.Error != nil {
			return stored
		}
		stored[string(r.Message.Data)]++
		seq = r.Message.Seq + 1
	}
}
