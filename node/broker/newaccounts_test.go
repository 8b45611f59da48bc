package broker

import "testing"

// TestServersLearnOfAnAccountOneAfterTheOther adds an account by reloading one server after the other. A subscriber on the first gets
// messages published on the second, and both drop a session's interest when it ends.
func TestServersLearnOfAnAccountOneAfterTheOther(t *testing.T) {
	w := newNetwork(t, 2)
	w.linkAll()
	learn := func(at int) {
		b := w.servers[at].broker
		b.Serve(b.Add("N", false))
		w.settle(at)
	}
	learn(1)
	b := w.open(1, "n")
	w.send(b, "SUB x 1\r\nSUB y 2\r\nUNSUB 2\r\n")
	w.link(0, 1, false)
	w.linkAll()
	w.send(b, "SUB y 2\r\nUNSUB 2\r\n")
	learn(0)
	a := w.open(0, "n")
	w.send(a, "PUB x 1\r\n!\r\nPUB y 1\r\n!\r\n")
	b.expect(t, "MSG x 1 1\r\n!\r\n")
	w.send(b, "UNSUB 1\r\n")
	w.send(a, "PUB x 1\r\n!\r\n")
	b.expect(t, "")
	w.link(0, 1, false)
}
