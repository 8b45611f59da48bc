package tcp

import (
	"io"
	"testing"
	"time"

	"weir/spec/ident"
	"weir/transport/wire"
)

// refuser answers the first operations with an error, and closes the connection.
type refuser struct {
	*recorder
	conn *Conn
}

const violation = "-ERR 'Authorization Violation'\r\n"

func (r *refuser) Ops(ident.Conn, []wire.Op) {
	r.conn.Queue([]byte(violation))
	r.conn.Flush()
	r.conn.Close(wire.AuthenticationFailure, false)
}

// A pipe has no buffer, and clients write CONNECT and PING before they read.
func TestRefusedClientOfAPipeCanFinishItsWriteAndReadWhy(t *testing.T) {
	handler := &refuser{recorder: newRecorder()}
	conn, client := NewPipe(1, handler, time.Minute)
	handler.conn = conn
	go conn.Serve()
	for _, line := range []string{"CONNECT {}\r\n", "PING\r\n"} {
		if _, err := io.WriteString(client, line); err != nil {
			t.Fatalf("writing %q: %v", line, err)
		}
	}
	if got, err := io.ReadAll(client); string(got) != violation || err != nil {
		t.Errorf("the client reads %q, %v", got, err)
	}
}
