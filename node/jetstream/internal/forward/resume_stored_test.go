package forward

import (
	"fmt"
	"testing"

	"weir/model/consumer"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/jetstream/internal/api"
)

// storedFixture has a stored reader whose client has got two deliveries, and holds the questions to the leader.
type storedFixture struct {
	readersEnv
	readers   *Readers
	reader    *reader
	conns     *openConns
	questions []func([]byte)
}

func startStored(library jsapi.StoredReader) *storedFixture {
	x := start()
	s := &storedFixture{readersEnv: x.fw, readers: x.fw.Readers, conns: &openConns{Broker: x.fw.Broker}}
	x.fw.Broker, s.readers.env = s.conns, s
	s.reader = s.readers.add(&reader{
		account: "A", group: x.Stream.ID, name: "C", deliverSubject: "inbox", library: library, createdAt: x.Step.Mono,
		located: true, at: consumer.ClientPosition{Consumer: 2, Stream: 20},
	})
	return s
}

func (s *storedFixture) Query(_ *api.Query, done func([]byte)) {
	s.questions = append(s.questions, done)
}

func (s *storedFixture) answer(outcome ResumeOutcome) {
	s.questions[len(s.questions)-1]([]byte{byte(outcome)})
}

func (s *storedFixture) admits(consumerSeq, streamSeq int) bool {
	return s.readers.admitsOwn("A", []byte("inbox"), fmt.Appendf(nil, "$JS.ACK.S.C.1.%d.%d.1700000000000000000.0", streamSeq, consumerSeq), nil)
}

func TestStoredReaderThatCannotBeMovedBackSeesItsGap(t *testing.T) {
	s := startStored(jsapi.NatsJSReader)
	if s.admits(4, 40) {
		t.Fatal("the gap is shown before the leader was asked")
	}
	s.answer(ResumeLater)
	s.readers.checkStored(s.reader, false)
	s.answer(ResumeRefused)
	s.readers.checkStored(s.reader, true)
	if len(s.questions) != 2 {
		t.Errorf("the leader was asked %d times, want twice", len(s.questions))
	}

	if s.readers.admitsOwn("A", []byte("inbox"), nil, header.AppendEnd(statusLine(jsapi.StatusIdleHeartbeat))) {
		t.Error("a heartbeat would end the client's list")
	}
	if !s.admits(5, 50) || !s.reader.ignored {
		t.Error("the next delivery does not show the gap")
	}
}

func TestListOfJavaDoesNotStartAgain(t *testing.T) {
	if startStored(jsapi.JavaKeysReader).admits(1, 10) {
		t.Error("the client gets its first key twice")
	}
	if !startStored(jsapi.JavaKeysReader).admits(1, 30) {
		t.Error("a key that the client lacks is dropped")
	}
}

func TestQuestionsAboutAStoredReaderEnd(t *testing.T) {
	s := startStored(jsapi.NatsJSReader)
	s.readers.checkStored(s.reader, true)
	s.conns.closed = true
	s.readers.checkStored(s.reader, true)
	if s.answer(ResumeLater); len(s.questions) != 1 || !s.reader.ignored {
		t.Errorf("%d questions about a reader whose client has gone", len(s.questions))
	}

	s = startStored(jsapi.NatsJSReader)
	s.readers.checkStored(s.reader, true)
	s.readers.Groups.Get(s.reader.group).Entry.Config.Retention = jsapi.InterestRetention
	if s.answer(ResumeLater); !s.reader.ignored {
		t.Error("the reader of a stream with interest retention is still followed")
	}
}
