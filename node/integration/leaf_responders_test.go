package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/wire"
)

const (
	stuckLink, otherLink, serviceClient = ident.Conn(2), ident.Conn(3), ident.Conn(4)

	// linkThresholdChunks congest a leaf connection, and trustedChunks are what the answers of a service vouch for.
	linkThresholdChunks = (4 << 20) / uploadChunk
	trustedChunks       = (16 << 20) / uploadChunk

	leafPubAck = `{"stream":"S","seq":1}`
)

// stuckLeaf is a cluster whose first server has a leaf connection that never drains. Somebody behind it subscribes to orders.>.
type stuckLeaf struct {
	*cluster
	hub      *rig
	requests int
	// serviceReply is the reply subject of the last request that a service on the hub has got.
	serviceReply string
}

func newStuckLeaf(t *testing.T, connect string) *stuckLeaf {
	c := newClusterOf(t, 2, func(config *engine.Config) { config.Linked = true })
	s := &stuckLeaf{cluster: c, hub: c.rigs[0]}
	s.hub.openLeaf(stuckLink, `"headers":true,"cluster":"far"`+connect)
	s.hub.send(stuckLink, "LS+ orders.>\r\n")
	s.hub.openUploader()
	return s
}

// step hands a server the text of a connection, and lets everything drain but the stuck link.
func (s *stuckLeaf) step(r *rig, from ident.Conn, text string) {
	ops, _, err := r.parsers[from].Feed([]byte(text), nil)
	if err != nil {
		s.hub.t.Fatal(err)
	}
	s.stepOps(r, from, ops)
}

func (s *stuckLeaf) stepOps(r *rig, from ident.Conn, ops []wire.Op) {
	r.node.Step(event.Input{Kind: event.Ops, Conn: from, Ops: ops})
	s.hub.written = slices.DeleteFunc(s.hub.written, func(in event.Input) bool { return in.Conn == stuckLink })
	s.settle()
	if out := s.hub.out[serviceClient]; out != nil && strings.HasPrefix(out.String(), "MSG ") {
		s.serviceReply = strings.Fields(out.String())[3]
	}
	for _, r := range s.rigs {
		for _, out := range r.out {
			out.Reset()
		}
	}
}

// publish sends a request of one chunk, and returns its reply subject.
func (s *stuckLeaf) publish(subject string) (reply string) {
	s.requests++
	reply = fmt.Sprint("ack.", s.requests)
	s.stepOps(s.hub, uploader, []wire.Op{{Kind: wire.KindPub, Subject: []byte(subject), Reply: []byte(reply), Payload: make([]byte, uploadChunk)}})
	return reply
}

// publishUntilPaused returns the reply subjects of the requests, of which there may be chunksMax.
func (s *stuckLeaf) publishUntilPaused(subject string, chunksMax int, after func(reply string)) (replies []string) {
	s.hub.t.Helper()
	for !s.hub.uploaderPaused() {
		if len(replies) == chunksMax {
			s.hub.t.Fatalf("the client is still read after %d chunks", chunksMax)
		}
		replies = append(replies, s.publish(subject))
		after(replies[len(replies)-1])
	}
	return replies
}

func (s *stuckLeaf) openService(r *rig, subscription string) {
	r.open(serviceClient, `"headers":true`)
	r.send(serviceClient, subscription+"\r\n")
	s.settle()
}

func (s *stuckLeaf) openOtherLink() {
	s.hub.openLeaf(otherLink, `"headers":true,"cluster":"other"`)
	s.hub.send(otherLink, "LS+ orders.>\r\n")
}

func (s *stuckLeaf) answer(r *rig, from ident.Conn, reply, body string) {
	verb := "LMSG"
	if from == serviceClient {
		verb = "PUB"
	}
	s.step(r, from, fmt.Sprintf("%s %s %d\r\n%s\r\n", verb, reply, len(body), body))
}

func unanswered(string) {}

func TestListenerBehindAStuckLeafConnectionDoesNotPauseTheCallersOfAService(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	cases := []struct {
		name, connect, subscription, body string
		serviceAt                         int
		// Only one in answersEvery requests is answered, if it is set.
		answersEvery   int
		uniqueSubjects bool
	}{
		{name: "service", subscription: "SUB orders.new 1"},
		{name: "queue group", subscription: "SUB orders.new workers 1"},
		{name: "on another server", subscription: "SUB orders.new 1", serviceAt: 1},
		{name: "listener at a hub", subscription: "SUB orders.new 1", connect: `,"is_hub":true`},
		{name: "listener beside JetStream", subscription: "SUB orders.new 1", connect: `,"jetstream":true`},
		{name: "an ID in each subject", subscription: "SUB orders.* 1", uniqueSubjects: true},
		{name: "some requests unanswered", subscription: "SUB orders.new 1", answersEvery: 2},
		{name: "service on another leaf node"},
		{name: "stream on another leaf node", body: leafPubAck},
	}
	for _, test := range cases {
		t.Run(test.name, func(t *testing.T) {
			s := newStuckLeaf(t, test.connect)
			server, responder := s.rigs[test.serviceAt], serviceClient
			if test.subscription == "" {
				responder = otherLink
				s.openOtherLink()
			} else {
				s.openService(server, test.subscription)
			}

			// The service is slow: it answers only when the caller is paused, or has sent a megabyte.
			const burst = 8
			var waiting []string
			pauses := 0
			for s.requests < 2*trustedChunks {
				subject := "orders.new"
				if test.uniqueSubjects {
					subject = fmt.Sprint("orders.", s.requests)
				}
				reply := s.publish(subject)
				if s.requests%max(test.answersEvery, 1) == 0 {
					waiting = append(waiting, reply)
				}
				if s.hub.uploaderPaused() {
					pauses++
				} else if len(waiting) < burst {
					continue
				}

				for _, reply := range waiting {
					s.answer(server, responder, reply, test.body)
				}
				waiting = nil
				if s.hub.uploaderPaused() {
					t.Fatalf("the caller stays paused after %d requests, although the service has answered", s.requests)
				}
			}

			pausesMax := 1
			if test.uniqueSubjects {
				pausesMax = 6 // each round of answers doubles the room
			}
			if pauses > pausesMax {
				t.Errorf("the caller was paused %d times", pauses)
			}
			s.hub.node.Engine().Audit()
		})
	}
}

func TestRequestsThatShareAReplySubjectAreLiftedTogether(t *testing.T) {
	s := newStuckLeaf(t, "")
	s.openService(s.hub, "SUB orders.* 1")
	for range linkThresholdChunks + 4 {
		s.answer(s.hub, serviceClient, s.publish("orders.new"), "ok")
	}

	const reply = "ack.all"
	for round := range trustedChunks {
		for _, subject := range []string{"orders.first", "orders.second"} {
			s.stepOps(s.hub, uploader, []wire.Op{{Kind: wire.KindPub, Subject: []byte(subject), Reply: []byte(reply), Payload: make([]byte, uploadChunk)}})
		}
		s.answer(s.hub, serviceClient, reply, "ok")
		s.answer(s.hub, serviceClient, reply, "ok")
		if s.hub.uploaderPaused() {
			t.Fatalf("the caller stays paused in round %d, although the service has answered everything", round)
		}
	}
	s.hub.node.Engine().Audit()
}

func TestUploadToALeafNodeIsPausedWhileItsConnectionCallsAService(t *testing.T) {
	// The subscription of the service matches the upload too, or does not.
	for _, subscription := range []string{"SUB orders.> 1", "SUB orders.status 1\r\nSUB orders.chunk 2"} {
		s := newStuckLeaf(t, "")
		s.openService(s.hub, subscription)
		s.publishUntilPaused("orders.chunk", linkThresholdChunks+4, func(string) {
			reply := fmt.Sprint("ack.status", s.requests)
			s.step(s.hub, uploader, "PUB orders.status "+reply+" 0\r\n\r\n")
			s.answer(s.hub, serviceClient, reply, "ok")
		})
		s.hub.node.Engine().Audit()
	}
}

func TestUploadIsPausedIfItSharesItsReplySubjectWithCallsToAService(t *testing.T) {
	const reply = "ack.all"
	// The calls cross the leaf connection too, or do not.
	for _, service := range []string{"orders.status", "status"} {
		s := newStuckLeaf(t, "")
		s.openService(s.hub, "SUB "+service+" 1")
		for chunks := 0; !s.hub.uploaderPaused(); chunks++ {
			if chunks == linkThresholdChunks+4 {
				t.Fatalf("beside calls to %s, the client is still read after %d chunks", service, chunks)
			}
			s.step(s.hub, uploader, "PUB "+service+" "+reply+" 0\r\n\r\n")
			chunk := wire.Op{Kind: wire.KindPub, Subject: []byte("orders.chunk"), Reply: []byte(reply), Payload: make([]byte, uploadChunk)}
			s.stepOps(s.hub, uploader, []wire.Op{chunk})
			s.answer(s.hub, serviceClient, reply, "ok")
		}
		s.hub.node.Engine().Audit()
	}
}

func TestPubAcksOverALeafConnectionLiftNoCharges(t *testing.T) {
	s := newStuckLeaf(t, "")
	s.openService(s.hub, "SUB orders.> 1")
	s.publishUntilPaused("orders.chunk", linkThresholdChunks+4, func(reply string) { s.answer(s.hub, stuckLink, reply, leafPubAck) })
}

func TestUploadToTwoLeafNodesGoesAtThePaceOfTheSlowerOne(t *testing.T) {
	s := newStuckLeaf(t, "")
	s.openOtherLink()
	s.answer(s.hub, stuckLink, s.publish("orders.chunk"), leafPubAck)
	s.publishUntilPaused("orders.chunk", linkThresholdChunks+4, func(reply string) { s.answer(s.hub, otherLink, reply, leafPubAck) })
}

func TestUploadToTwoLeafNodesIsPausedBeforeTheFirstPubAckOfTheSlowerOne(t *testing.T) {
	s := newStuckLeaf(t, `,"jetstream":true`)
	s.openOtherLink()
	s.publishUntilPaused("orders.chunk", linkThresholdChunks+4, func(reply string) { s.answer(s.hub, otherLink, reply, leafPubAck) })
}

func TestRefusalOfAnotherStreamLiftsNoChargesButTheErrorOfAServiceDoes(t *testing.T) {
	s := newStuckLeaf(t, `,"jetstream":true`)
	s.openOtherLink()
	for range linkThresholdChunks + 8 {
		s.answer(s.hub, otherLink, s.publish("orders.call"), `{"error":{"code":404,"description":"no such order"}}`)
		if s.hub.uploaderPaused() {
			t.Fatal("the caller of a service is paused")
		}
	}

	refusal := string(jsapi.AppendPubAckError(nil, "NEAR", jsapi.CodeStorageResourcesExceeded.Err()))
	s.publishUntilPaused("orders.chunk", linkThresholdChunks+4, func(reply string) { s.answer(s.hub, otherLink, reply, refusal) })
}

func TestLeafNodeBehindAStuckRoutePausesUploadsButNoCallsToAService(t *testing.T) {
	for answer, wantPaused := range map[string]bool{leafPubAck: true, "ok": false} {
		c := newClusterOf(t, 2, func(config *engine.Config) { config.Linked = true })
		s := &stuckLeaf{cluster: c, hub: c.rigs[0]}
		c.rigs[1].openLeaf(stuckLink, `"headers":true,"cluster":"far","jetstream":true`)
		c.rigs[1].send(stuckLink, "LS+ orders.>\r\n")
		s.openOtherLink()
		s.hub.openUploader()
		s.settle()

		c.cut[[2]int{0, 1}] = true
		for s.requests < trustedChunks && !s.hub.uploaderPaused() {
			s.answer(s.hub, otherLink, s.publish("orders.chunk"), answer)
		}
		if paused := s.hub.uploaderPaused(); paused != wantPaused {
			t.Errorf("after %d answers %s from another leaf node, paused is %v", s.requests, answer, paused)
		}
	}
}

func TestSenderIsPausedAgainWhenTheServiceStopsAnswering(t *testing.T) {
	s := newStuckLeaf(t, "")
	s.openService(s.hub, "SUB orders.new 1")
	for range linkThresholdChunks + 4 {
		s.answer(s.hub, serviceClient, s.publish("orders.new"), "ok")
	}

	replies := s.publishUntilPaused("orders.new", trustedChunks+4, unanswered)
	s.answer(s.hub, serviceClient, replies[len(replies)-1], "ok")
	if len(replies) < trustedChunks || s.hub.uploaderPaused() {
		t.Errorf("paused after %d unanswered requests; still paused after an answer: %v", len(replies), s.hub.uploaderPaused())
	}
}

func TestCallerIsNotPausedWhileItsServiceRestarts(t *testing.T) {
	s := newStuckLeaf(t, "")
	s.openService(s.hub, "SUB orders.new 1")
	for range linkThresholdChunks + 4 {
		s.answer(s.hub, serviceClient, s.publish("orders.new"), "ok")
	}

	s.step(s.hub, serviceClient, "UNSUB 1\r\n")
	for range trustedChunks / 2 {
		s.publish("orders.new")
	}
	if s.hub.uploaderPaused() {
		t.Error("the caller is paused until the leaf connection drains")
	}
}

// newImportingCluster has the users a and b. The account of b imports the service orders.new from that of a.
func newImportingCluster(t *testing.T, servers int) *cluster {
	return newClusterOf(t, servers, func(config *engine.Config) {
		config.Linked = true
		config.Accounts = []engine.Account{{Name: "A"}, {Name: "B"}}
		config.Shared = []exports.Account{
			{Name: "A", Exports: []exports.Export{{Kind: exports.Service, Subject: "orders.new"}}},
			{Name: "B", Imports: []exports.Import{{Kind: exports.Service, Account: "A", Subject: "orders.new"}}},
		}
		var err error
		if config.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "a", Account: "A"}, {Name: "b", Account: "B"}}}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestAnswersOfAnImportedServiceLiftCharges(t *testing.T) {
	c := newImportingCluster(t, 1)
	s := &stuckLeaf{cluster: c, hub: c.rigs[0]}
	s.hub.openLeaf(stuckLink, `"headers":true,"cluster":"far","user":"a"`)
	s.hub.send(stuckLink, "LS+ orders.>\r\n")
	s.hub.open(serviceClient, `"user":"a"`)
	s.hub.send(serviceClient, "SUB orders.new 1\r\n")
	s.hub.open(uploader, `"user":"b"`)
	s.hub.send(uploader, "SUB ack.* 1\r\n")

	s.publishUntilPaused("orders.new", linkThresholdChunks+4, unanswered)
	s.answer(s.hub, serviceClient, s.serviceReply, "ok")
	if s.hub.uploaderPaused() {
		t.Error("the caller stays paused, although the service has answered")
	}
}

// A cluster of leaf nodes has several connections, and the PubAcks of an upload may come back over another one than the upload takes.
func TestImportedUploadIsPausedIfItsPubAcksComeByWayOfAnotherServer(t *testing.T) {
	c := newImportingCluster(t, 2)
	s := &stuckLeaf{cluster: c, hub: c.rigs[0]}
	s.hub.openLeaf(stuckLink, `"headers":true,"cluster":"far","user":"a"`)
	s.hub.send(stuckLink, "LS+ orders.>\r\n")
	c.rigs[1].openLeaf(otherLink, `"headers":true,"cluster":"far","user":"a"`)
	s.hub.open(serviceClient, `"user":"a"`) // it only listens, and shows the test the reply subjects
	s.hub.send(serviceClient, "SUB orders.new 1\r\n")
	s.hub.open(uploader, `"user":"b"`)
	s.hub.send(uploader, "SUB ack.* 1\r\n")
	s.settle()

	s.publishUntilPaused("orders.new", linkThresholdChunks+4, func(string) { s.answer(c.rigs[1], otherLink, s.serviceReply, leafPubAck) })
}
