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

// TestPrivilegedPortHasItsShareOfTheReserve reserves all descriptors, as if files had taken the others.
func TestPrivilegedPortHasItsShareOfTheReserve(t *testing.T) {
	l, err := ListenPrivileged("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.(*listener).reserve = descriptorLimit()
	allButOne := int64(descriptorLimit()/8) - 1
	privileged.Add(allButOne)
	defer privileged.Add(-allButOne)
	accept := func() (net.Conn, error) {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		return l.Accept()
	}
	for range 2 {
		last, err := accept()
		if err != nil {
			t.Fatalf("within the share: %v", err)
		}
		if _, err := accept(); err == nil {
			t.Fatal("accepted beyond the share")
		}
		_ = last.Close()
		_ = last.Close() // counts once
	}
}
