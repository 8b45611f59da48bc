package mirror

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/broker/bridge"
)

func TestSourceTellsASetbackFromReusedSequences(t *testing.T) {
	for _, c := range []struct {
		aheadThrough, reusedFrom uint64
		later                    []string
		want                     string
	}{
		{aheadThrough: 2, later: []string{"a", "b", "c", "d"}, want: "a b c d"},
		{reusedFrom: 2, later: []string{"a", "x", "y", "z"}, want: "a b c x y z"},
		{reusedFrom: 2, later: []string{"a", "x"}, want: "a b c x"},
	} {
		w := newWorld()
		w.external = foreign{first: 1, subjects: []string{"a", "b", "c"}, aheadThrough: c.aheadThrough, fromFirst: true}
		config := foreignMirror("")
		config.Sources, config.Mirror = []*jsapi.StreamSource{config.Mirror}, nil
		w.create(config, 2)
		copied := w.byName("M")
		copied.raise()
		w.tick(3 * silenceNanos)

		w.external.consumer.deliver = ""
		w.external.subjects, w.external.reusedFrom = c.later, c.reusedFrom
		w.tick(3 * silenceNanos)
		if got := copied.subjects(); got != c.want {
			t.Errorf("the copy has %q, want %q", got, c.want)
		}
	}
}

func TestOverlapMayExceedTheFlowControlWindow(t *testing.T) {
	w := newWorld()
	f := &w.external
	*f = foreign{first: 1, subjects: []string{"a", "b", "c"}, aheadThrough: 2, fromFirst: true, flowSubscribed: true}
	config := foreignMirror("")
	config.Sources, config.Mirror = []*jsapi.StreamSource{config.Mirror}, nil
	w.create(config, 2)
	copied := w.byName("M")
	copied.raise()
	w.tick(3 * silenceNanos)

	// The window of the next consumer ends with its first message.
	f.paused, f.subjects = true, append(f.subjects, "d")
	w.lead("M", 1)
	w.settle()
	f.paused = false
	for made := f.made; f.made == made && f.deliver(); {
	}
	f.paused = true
	f.deliverNext()
	w.stalledHeartbeat()
	if !strings.Contains(f.flowHeader, "Nats-Last-Stream: 0\r\n") {
		t.Errorf("the answer to flow control is %q, want one that acknowledges nothing", f.flowHeader)
	}

	f.paused = false
	w.tick(3 * silenceNanos)
	if got := copied.subjects(); got != "a b c d" {
		t.Errorf("the copy has %q, want each message once", got)
	}
}

func TestAStalledOriginDecidesNoOverlap(t *testing.T) {
	for _, isMirror := range []bool{false, true} {
		w := newWorld()
		f := &w.external
		*f = foreign{first: 1, subjects: []string{"a", "b", "c"}, aheadThrough: 2, fromFirst: true}
		config := foreignMirror("")
		if !isMirror {
			config.Sources, config.Mirror = []*jsapi.StreamSource{config.Mirror}, nil
		}
		w.create(config, 2)
		copied := w.byName("M")
		copied.raise()
		w.tick(3 * silenceNanos)

		f.paused, f.subjects = true, append(f.subjects, "d")
		w.lead("M", 1)
		w.settle()
		f.paused = false
		for made := f.made; f.made == made && f.deliver(); {
		}
		f.paused = true
		f.deliverNext()
		for range 10 {
			f.send(f.consumer.deliver, &bridge.Message{Header: []byte("NATS/1.0 100 Idle Heartbeat\r\nNats-Last-Consumer: 1\r\n\r\n")})
			w.tick(heartbeatNanos)
		}

		f.paused = false
		w.tick(3 * silenceNanos)
		if got := copied.subjects(); got != "a b c d" {
			t.Errorf("mirror %t: the copy has %q, want each message once", isMirror, got)
		}
	}
}
