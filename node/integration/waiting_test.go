package integration

import (
	"strings"
	"testing"

	"weir/node/event"
)

// syncOnce carries out the storage operations that are waiting, and none that follow from them.
func (r asyncRig) syncOnce() {
	ops := r.ops
	r.ops = nil
	var done []event.Input
	for _, c := range r.node.Storage().Do(ops, nil) {
		done = append(done, event.Input{Kind: event.Done, Done: c})
	}
	r.node.StepAll(done)
}

func TestWaitingConsumersShareTheSyncOfAMessage(t *testing.T) {
	// The push consumers take no acks, so without max_deliver the power cut would repeat their delivery.
	for name, config := range map[string]string{
		"push":         `"deliver_subject":"answer","max_deliver":1`,
		"flow control": `"deliver_subject":"answer","max_deliver":1,"flow_control":true,"idle_heartbeat":5000000000`,
		"pull":         `"ack_policy":"explicit"`,
		"filtered":     `"ack_policy":"explicit","filter_subjects":["other","S"]`,
	} {
		r := newAsyncRig(t, nil)
		r.api("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C",`+config+`}}`)
		if !strings.Contains(config, "deliver_subject") {
			r.expect("$JS.API.CONSUMER.MSG.NEXT.S.C", "1", "")
		}
		// A refused message leaves the consumer waiting.
		r.send(1, "HPUB S answer 37 37\r\nNATS/1.0\r\nNats-Expected-Stream: T\r\n\r\n\r\n")
		if got := r.read(1); !strings.Contains(got, "10060") || strings.Count(got, "MSG ") != 1 {
			t.Fatalf("%s: %q", name, got)
		}
		r.stallDisk()
		r.expect("S", "hello", "")
		r.syncOnce()
		if got := r.read(1); !strings.Contains(got, `"seq":1`) || !strings.Contains(got, "$JS.ACK.S.C.1.1.1.") {
			t.Errorf("%s: after one sync: %q", name, got)
		}
		r.cutPower()
		r.expect("$JS.API.CONSUMER.INFO.S.C", "", `"delivered":{"consumer_seq":1,"stream_seq":1`)
	}
}

func TestWaitingConsumerDoesNotDelayAsyncPubAcks(t *testing.T) {
	r := newAsyncRig(t, nil)
	r.api("CONSUMER.CREATE.A.C", `{"stream_name":"A","config":{"durable_name":"C","deliver_subject":"answer"}}`)
	r.stallDisk()
	r.expect("A", "x", `"seq":1`)
}
