package host

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"weir/node/auth"
)

// failingListener returns one error after the other.
type failingListener struct {
	net.Listener
	errs []error
}

func (l *failingListener) Accept() (net.Conn, error) {
	err := l.errs[0]
	l.errs = l.errs[1:]
	return nil, &net.OpError{Op: "accept", Err: err}
}

// TestAcceptingEndsOnlyWithTheListener has the kernel run short of memory, which package net does not regard as temporary.
func TestAcceptingEndsOnlyWithTheListener(t *testing.T) {
	h := newHost(t, t.TempDir())
	err := h.acceptLoop(&failingListener{errs: []error{syscall.ENOBUFS, syscall.ENOMEM, syscall.EMFILE, net.ErrClosed}}, auth.Standard)
	if !errors.Is(err, net.ErrClosed) {
		t.Errorf("accepting ends with %v", err)
	}
	if err := h.Shutdown(); err != nil {
		t.Error(err)
	}
}
