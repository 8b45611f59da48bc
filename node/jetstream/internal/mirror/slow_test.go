package mirror

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
)

// connectedMirror returns a world with an external mirror that has copied one message.
func connectedMirror() *fakeWorld {
	w := newWorld()
	w.external = foreign{first: 1, subjects: []string{"a"}}
	w.create(foreignMirror(""), 1)
	w.settle()
	return w
}

func (w *fakeWorld) mirrorError() *jsapi.Error {
	return w.server(1).copier.Info(w.byName("M").group).Error
}

// stalledHeartbeat sends a heartbeat that asks for flow control, and lets a second pass.
func (w *fakeWorld) stalledHeartbeat() {
	hdr := "NATS/1.0 100\r\nNats-Consumer-Stalled: $JS.FC.O." + w.external.config.Name + ".x\r\n\r\n"
	w.external.send(w.external.consumer.deliver, &bridge.Message{Header: []byte(hdr)})
	w.tick(heartbeatNanos)
}

func TestWhatArrivesAfterAPauseIsStored(t *testing.T) {
	for _, pause := range []time.Duration{8 * time.Second, time.Hour} {
		w := connectedMirror()
		w.external.paused = true
		w.external.subjects = slices.Repeat([]string{"a"}, 10)
		w.tick(int64(pause))
		if err := w.mirrorError(); (err != nil) != (pause >= stalledAfter) {
			t.Errorf("after %v of silence the error is %v", pause, err)
		}

		for w.external.deliverNext() {
		}
		w.external.paused = false
		w.tick(1e9)
		if n := len(w.byName("M").stored); n != 10 || w.external.made != 1 || w.mirrorError() != nil {
			t.Errorf("%v: %d messages by %d consumers, error %v; want 10 by 1", pause, n, w.external.made, w.mirrorError())
		}
		if n := w.server(1).copier.keptBytes; n != 0 {
			t.Errorf("%d bytes count as buffered", n)
		}
	}
}

func TestArrivingBytesAreProgress(t *testing.T) {
	w := connectedMirror()
	w.external.paused = true
	for waited := time.Second; waited <= starvedAfter; waited += time.Second {
		w.tick(1e9)
		w.external.receivedAt = w.step.Mono
		if err := w.mirrorError(); (err != nil) != (waited == starvedAfter) {
			t.Fatalf("after %v the error is %v", waited, err)
		}
	}
}

func TestConsumerOutlivesASlowResponse(t *testing.T) {
	w := newWorld()
	w.external = foreign{first: 1, subjects: []string{"a"}, paused: true}
	w.create(foreignMirror(""), 1)
	w.tick(30e9)

	w.external.paused = false
	w.settle()
	w.tick(1e9)
	if got := w.external.config.InactiveThreshold; got != 2*time.Minute || w.external.made != 2 || len(w.byName("M").stored) != 1 {
		t.Errorf("consumer %d waits %v for its subscriber, want the second to wait 2m and deliver", w.external.made, got)
	}
}

func TestMirrorResumesSoonAfterALongOutageOfItsOrigin(t *testing.T) {
	w := newWorld()
	w.external = foreign{first: 1, subjects: []string{"a"}, leaderless: true}
	w.create(foreignMirror(""), 1)
	for second := range 630 {
		w.external.leaderless = second < 600
		w.tick(1e9)
	}
	if n := len(w.byName("M").stored); n != 1 {
		t.Errorf("30s after the outage the mirror holds %d messages, want 1", n)
	}
}

func TestFlowControlIsGivenUpOnlyIfAnswersCannotArrive(t *testing.T) {
	for _, subscribed := range []bool{false, true} {
		w := connectedMirror()
		w.external.flowSubscribed = subscribed
		for i := 0; i < 10 && w.external.made == 1; i++ {
			w.stalledHeartbeat()
		}
		if w.external.flowAnswers < 2 || w.external.config.FlowControl {
			t.Errorf("subscribed %t: after %d lost answers flow control is %t", subscribed, w.external.flowAnswers, w.external.config.FlowControl)
		}
	}

	// These answers are merely under way, as is the probe.
	w := connectedMirror()
	w.external.flowSubscribed, w.external.paused = true, true
	for range 30 {
		w.stalledHeartbeat()
	}
	w.external.paused = false
	w.tick(1e9)
	if w.external.made != 1 || !w.external.config.FlowControl {
		t.Errorf("a slow link has led to %d consumers", w.external.made)
	}
}

func TestWindowThatIsSlowToCrossDoesNotGrow(t *testing.T) {
	for _, slow := range []bool{false, true} {
		w := connectedMirror()
		f := &w.external
		f.flowSubscribed, f.paused = true, true
		f.subjects, f.payload = slices.Repeat([]string{"a"}, 20), make([]byte, 100<<10)
		for range 10 {
			if f.deliverNext(); slow {
				w.tick(5e8)
			}
		}
		w.settle()
		w.stalledHeartbeat()
		w.stalledHeartbeat()

		f.paused = false
		w.settle()
		if (f.flowAnswers == 0) != slow || (f.made == 2) != slow || !f.config.FlowControl || len(w.byName("M").stored) != 20 {
			t.Errorf("slow %t: %d answers, %d consumers, %d of 20 messages", slow, f.flowAnswers, f.made, len(w.byName("M").stored))
		}
	}
}

// localMirror returns a world in which server 1 has asked server 2 for the messages of an empty origin.
func localMirror() *fakeWorld {
	w := newWorld()
	w.create(&jsapi.StreamConfig{Name: "O", Subjects: []string{"a"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1}, 2)
	config := foreignMirror("")
	config.Mirror.External = nil
	w.create(config, 1)
	w.settle()
	return w
}

func TestResponseCountsAfterItsRequestWasRepeated(t *testing.T) {
	w := localMirror()
	w.byName("O").propose(&command.Command{Kind: command.Publish, Subject: []byte("a")}, nil)
	w.cold = true
	w.settle()
	w.tick(2 * requestNanos)

	w.unread[0]()
	w.settle()
	if n := len(w.byName("M").stored); n != 1 {
		t.Errorf("the mirror holds %d messages, want 1", n)
	}
}

func TestResponseSizeFollowsTheRoute(t *testing.T) {
	for _, c := range []struct {
		bytesPerSecond int
		roundTrip      time.Duration
		wantKiB        int
	}{
		{1e9, time.Millisecond, BytesMax >> 10},
		{1e8, 600 * time.Millisecond, BytesMax >> 10},
		{32 << 10, 0, 32}, // two such responses take two seconds
	} {
		early, late := BytesMax, firstResponseBytes
		for range 30 {
			delay := c.roundTrip + time.Duration(early+late)*time.Second/time.Duration(c.bytesPerSecond)
			early, late = responseSize.Next(early, delay, true), responseSize.Next(late, delay, true)
		}
		if (early+512)>>10 != c.wantKiB || (late+512)>>10 != c.wantKiB {
			t.Errorf("%+v: responses of %d and %d bytes", c, early, late)
		}
	}
}

func TestOriginWithoutLeaderIsReported(t *testing.T) {
	w := localMirror()
	if w.tick(int64(time.Hour)); w.mirrorError() != nil {
		t.Fatalf("an idle mirror reports %v", w.mirrorError())
	}

	w.lead("O", 0)
	w.settle()
	w.tick(int64(stalledAfter + time.Second))
	if err := w.mirrorError(); err == nil || !strings.Contains(err.Description, "no reachable leader") {
		t.Errorf("the error is %v", err)
	}

	w.lead("O", 3)
	if w.settle(); w.mirrorError() != nil {
		t.Errorf("with a new leader the error is %v", w.mirrorError())
	}
}
