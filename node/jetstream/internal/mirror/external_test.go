package mirror

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/broker/bridge"
	"weir/spec/ident"
)

// foreign is a stream in another domain, as the JetStream API and a push consumer show it.
type foreign struct {
	subjects []string // of the messages with sequences first, first+1 and so on
	first    uint64
	payload  []byte // of each message
	refuses  string // the error of the API; "silent" answers nothing
	strict   bool   // an older server, which rejects the field "sourcing"
	random   *rand.Rand
	loses    int // one message in so many is lost, 0: none
	// reusedFrom is the first sequence that was used again, at a later time; 0: none.
	reusedFrom uint64
	// aheadThrough is the last sequence from a clock that was ahead. With fromFirst, consumers start as if nothing was acknowledged.
	aheadThrough uint64
	fromFirst    bool

	listeners map[string]func(m *bridge.Message)
	consumer  struct {
		deliver         string
		next, delivered uint64
		filter          string
	}
	made   int
	config jsapi.ConsumerConfig // of the last consumer
	paused bool                 // nothing crosses the link
	// receivedAt is when bytes last arrived on the link.
	receivedAt int64
	// flowAnswers counts the answers to flow control. flowSubscribed says whether they have a subscriber.
	flowAnswers    int
	flowSubscribed bool
	flowHeader     string // of the last answer
	leaderless     bool   // valid requests get no response
	answers        []func()
	// deleted are the consumers whose deletion was confirmed.
	deleted []string
}

func (s *fakeServer) Listen(_ ident.Group, subject string, take func(m *bridge.Message)) (stop func()) {
	f := &s.external
	if f.listeners == nil {
		f.listeners = map[string]func(*bridge.Message){}
	}
	f.listeners[subject] = take
	return func() { delete(f.listeners, subject) }
}

func (s *fakeServer) Publish(_ ident.Group, m *bridge.Message) bool {
	f, to, reply, payload := &s.external, string(m.Subject), string(m.Reply), m.Payload
	if strings.HasPrefix(to, "$JS.FC.") {
		f.flowAnswers++
		f.flowHeader = string(m.Header)
		return f.flowSubscribed
	}
	if name, ok := strings.CutPrefix(to, "$JS.HUB.API.CONSUMER.DELETE.O."); ok && reply != "" && f.refuses != "silent" {
		answer := `{"error":{"code":503,"err_code":10008}}`
		if !f.leaderless {
			answer, f.deleted = `{"success":true}`, append(f.deleted, name)
		}
		f.answers = append(f.answers, func() { f.send(reply, &bridge.Message{Payload: []byte(answer)}) })
		return true
	}
	if f.refuses == "silent" || !strings.HasPrefix(to, "$JS.HUB.API.CONSUMER.CREATE.O") {
		return false
	}
	var request struct{ Config jsapi.ConsumerConfig }
	if err := json.Unmarshal(payload, &request); err != nil {
		panic(err)
	}
	f.answers = append(f.answers, func() {
		if request.Config.DeliverSubject == "" {
			f.send(reply, &bridge.Message{Payload: []byte(`{"error":{"code":400,"err_code":10078,"description":"consumer config required"}}`)})
			return
		}
		if f.leaderless {
			return
		}
		f.config = request.Config
		answer := `{"num_pending":1}`
		if f.strict && request.Config.Sourcing {
			answer = `{"error":{"code":400,"err_code":10025,"description":"unknown field"}}`
		} else if f.refuses != "" {
			answer = `{"error":{"code":404,"err_code":10059,"description":"` + f.refuses + `"}}`
		} else {
			f.consumer.deliver, f.consumer.next, f.consumer.delivered = request.Config.DeliverSubject, max(f.first, request.Config.OptStartSeq), 0
			f.consumer.filter = request.Config.FilterSubject
			if f.fromFirst {
				f.consumer.next = f.first
			}
			f.made++
		}
		f.send(reply, &bridge.Message{Payload: []byte(answer)})
	})
	return true
}

func (s *fakeServer) LeafReceivedAt(ident.Group) int64 { return s.external.receivedAt }

func (f *foreign) send(to string, m *bridge.Message) {
	if take := f.listeners[to]; take != nil {
		take(m)
	}
}

// deliver answers requests and has the consumer send one message.
func (f *foreign) deliver() bool {
	if f.paused {
		return false
	}
	if len(f.answers) > 0 {
		answer := f.answers[0]
		f.answers = f.answers[1:]
		answer()
		return true
	}
	return f.deliverNext()
}

// deliverNext has the consumer send one message.
func (f *foreign) deliverNext() bool {
	c, last := &f.consumer, f.first+uint64(len(f.subjects))
	if f.listeners[c.deliver] == nil || c.next >= last {
		return false
	}
	seq := c.next
	c.next++
	shown := f.subjects[seq-f.first]
	if c.filter != "" && !subject.Matches(shown, c.filter) {
		return true
	}
	c.delivered++
	if f.loses > 0 && f.random.IntN(f.loses) == 0 {
		return true
	}
	time := seq * 10
	if f.reusedFrom != 0 && seq >= f.reusedFrom || seq <= f.aheadThrough {
		time += 1e6
	}
	f.send(c.deliver, &bridge.Message{
		Subject: []byte(shown), Payload: f.payload, Reply: fmt.Appendf(nil, "$JS.ACK.O.C.1.%d.%d.%d.%d", seq, c.delivered, time, last-seq-1),
	})
	return true
}

func foreignMirror(filter string) *jsapi.StreamConfig {
	return &jsapi.StreamConfig{Name: "M", MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1, Mirror: &jsapi.StreamSource{
		Name: "O", FilterSubject: filter, External: &jsapi.ExternalStream{APIPrefix: "$JS.HUB.API"},
	}}
}

// TestAMirrorOfAnotherDomainHasEachMessageOnce loses messages on the way, changes leaders, and has more messages come.
func TestAMirrorOfAnotherDomainHasEachMessageOnce(t *testing.T) {
	for seed := range uint64(60) {
		w := newWorld()
		random := rand.New(rand.NewPCG(seed, 9))
		w.external = foreign{first: 1 + seed%7, strict: seed%3 == 0, random: random, loses: int(seed % 4 * 5)}
		filter := []string{"", "a"}[seed%2]
		w.create(foreignMirror(filter), 2)
		for range 6 {
			for range random.IntN(40) {
				w.external.subjects = append(w.external.subjects, []string{"a", "b"}[random.IntN(2)])
			}
			w.settle()
			if random.IntN(3) == 0 {
				w.lead("M", w.byName("M").leader%3+1)
			}
			w.tick(int64(random.IntN(10)) * 1e9)
		}
		w.external.loses = 0
		w.tick(40e9)
		var want, got []uint64
		for i, name := range w.external.subjects {
			if filter == "" || name == filter {
				want = append(want, w.external.first+uint64(i))
			}
		}
		for seq := range w.byName("M").stored { // order-free: sorted below
			got = append(got, seq)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("seed %d: the mirror holds %v, want %v", seed, got, want)
		}
	}
}

func TestBacklogFromAnotherDomainIsBounded(t *testing.T) {
	w := newWorld()
	w.external = foreign{first: 1, subjects: slices.Repeat([]string{"a"}, 3*keptMax)}
	w.full = true
	w.create(foreignMirror(""), 1)
	w.tick(5e9)
	w.full = false
	w.tick(60e9)
	if n := len(w.byName("M").stored); n != 3*keptMax || w.external.made > 12 {
		t.Errorf("the mirror holds %d messages, by %d consumers", n, w.external.made)
	}
}

func TestAMirrorSaysWhyAnotherDomainGivesNothing(t *testing.T) {
	for _, reason := range []string{"stream not found", "silent"} {
		w := newWorld()
		w.external.refuses = reason
		w.create(foreignMirror(""), 1)
		w.tick(1e9)
		info := w.server(1).copier.Info(w.byName("M").group)
		if info.Error == nil || info.External == nil {
			t.Errorf("%s: info is %+v", reason, info)
		}
		w.external.refuses, w.external.first, w.external.subjects = "", 5, []string{"a"}
		w.tick(10e9)
		if info := w.server(1).copier.Info(w.byName("M").group); info.Error != nil || w.byName("M").stored[5].Seq != 5 {
			t.Errorf("%s: the mirror does not go on: %+v", reason, info.Error)
		}
	}
}

func TestFlowControlGoesOnlyToTheConsumer(t *testing.T) {
	a := external{f: &follower{config: foreignMirror("").Mirror}, name: "C"}
	for to, want := range map[string]bool{
		"$JS.FC.O.C.x": true, "$JS.FC.hub.hash.O.C.x": true,
		"": false, "$JS.FC.O.D.x": false, "$JS.FC.O.C.*": false, "$JS.FC.O.C.x y": false, "$JS.API.CONSUMER.DELETE.O.C.x": false,
	} {
		if a.isFlowSubject([]byte(to)) != want {
			t.Errorf("%q: want %t", to, want)
		}
	}
}

func TestMalformedSubjectOfAnExternalOriginIsReported(t *testing.T) {
	w := newWorld()
	w.external = foreign{first: 1, subjects: []string{"a", "a", "a..b", "a"}}
	w.create(foreignMirror(""), 1)
	w.tick(10e9)
	m := w.byName("M")
	if err := w.server(1).copier.Info(m.group).Error; len(m.stored) != 2 || err == nil || !strings.Contains(err.Description, "message 3") {
		t.Fatalf("the mirror holds %d messages and reports %v", len(m.stored), err)
	}
	w.external.first, w.external.subjects = 4, []string{"a"}
	if w.tick(30e9); len(m.stored) != 3 {
		t.Errorf("after the message was removed the mirror holds %d messages, want 3", len(m.stored))
	}
}
