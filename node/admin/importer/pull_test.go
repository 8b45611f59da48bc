package importer

import (
	"bufio"
	"fmt"
	"net"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/model/archive"
)

func TestSubjectThatARouteHasPartedIsJoined(t *testing.T) {
	p := &puller{name: "reader", last: 9}
	err := p.take(archive.Message{Subject: []byte("example.com")}, []byte("$JS.ACK.S@1.reader.1.7.1.1000.0@to.a@b.joe"))
	if err != nil || string(p.ready[0].Subject) != "to.a@b.joe@example.com" || p.ready[0].Seq != 7 || !p.ended {
		t.Errorf("got %+v, error %v", p, err)
	}
}

func TestPullThatIsFilledExactlyNeedsNoStatus(t *testing.T) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		const ack = "$JS.ACK.S.reader.1.1.1.1000.8"
		payload := make([]byte, windowBytes-len("s")-len(ack))
		_, _ = bufio.NewReader(server).ReadString('}')
		fmt.Fprintf(server, "MSG s 1 %s %d\r\n%s\r\n", ack, len(payload), payload)
	}()

	p := &puller{server: api{nc: &nats.Conn{}}, conn: &rawConn{}, name: "reader", last: 9, batch: pullMessages}
	p.conn.use(client)
	if err := p.fill(); err != nil || len(p.ready) != 1 {
		t.Errorf("got %d messages, error %v", len(p.ready), err)
	}
}

func TestAdvisoriesOfAPullerAreNoUseOfTheSource(t *testing.T) {
	for name, want := range map[string]bool{pullerPrefix + "X": true, "worker": false} {
		if got := fromReading(&archive.Message{Subject: []byte("$JS.EVENT.ADVISORY.CONSUMER.CREATED.S." + name)}); got != want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
