//go:build unix

package tcp

import (
	"errors"
	"io"
	"net"
	"testing"
)

// TestConnectionsLeaveTheReservedDescriptors reserves all descriptors, and then none.
func TestConnectionsLeaveTheReservedDescriptors(t *testing.T) {
	l, err := Listen("127.0.0.1:0", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dial := func(reserve uint64) net.Conn {
		l.(*listener).reserve = reserve
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	client := dial(descriptorLimit())
	var temporary interface{ Temporary() bool }
	if _, err := l.Accept(); !errors.As(err, &temporary) || !temporary.Temporary() {
		t.Fatalf("a reserved descriptor is accepted with the error %v", err)
	}
	if _, err := client.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the refused client reads %v", err)
	}
	dial(0)
	sock, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_ = sock.(*net.TCPConn).Close()
}
