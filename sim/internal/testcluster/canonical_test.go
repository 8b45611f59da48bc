package testcluster

import (
	"strings"
	"testing"

	"weir/transport/wire"
)

func TestDeletionsOfConsumersComeLast(t *testing.T) {
	const api = "$JS.API.CONSUMER."
	for _, c := range []struct{ sent, want string }{
		{"DELETE.S.a CREATE.S.ab", "CREATE.S.ab DELETE.S.a"},
		{"CREATE.S.ab DELETE.S.a", "CREATE.S.ab DELETE.S.a"},
		{"DELETE.S.a CREATE.S.a.filter", "DELETE.S.a CREATE.S.a.filter"},
		{"DELETE.S.a INFO.S.d DELETE.S.b INFO.S.c", "INFO.S.d INFO.S.c DELETE.S.a DELETE.S.b"},
	} {
		var ops []wire.Op
		for request := range strings.FieldsSeq(c.sent) {
			ops = append(ops, wire.Op{Kind: wire.KindPub, Subject: []byte(api + request), Reply: []byte("inbox")})
		}
		canonicalize(ops)
		var order []string
		for _, op := range ops {
			order = append(order, string(op.Subject[len(api):]))
		}
		if got := strings.Join(order, " "); got != c.want {
			t.Errorf("%s becomes %s, want %s", c.sent, got, c.want)
		}
	}
}

func TestOutputIsCutAfterEachOperation(t *testing.T) {
	ops := []string{"PING\r\n", "MSG a 1 8\r\nPING\r\n\r\n\r\n", "HMSG a 1 r 12 13\r\nNATS/1.0\r\n\r\nx\r\n", "MSG a 1 0\r\n\r\n", "MSG a 1 9\r\nhalf"}
	data := []byte(strings.Join(ops, ""))
	for _, want := range ops {
		n := firstOpLen(data)
		if got := string(data[:n]); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
		data = data[n:]
	}
}
