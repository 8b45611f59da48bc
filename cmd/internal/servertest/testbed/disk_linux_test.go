package testbed

import (
	"context"
	"errors"
	"testing"
	"time"

	"weir/spec/soak"
)

func TestHungDiskHoldsASyncUntilItHeals(t *testing.T) {
	soak.Only(t, soak.Machine)
	dir := t.TempDir()
	c, err := New(Options{Nodes: 1, Dir: dir, Addresses: make([]Addresses, 1), HangingDisks: true, Command: []string{"sh", "-c", `exec sync "$0"`, dir}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.KillAll()

	s := c.Servers[0]
	if err := errors.Join(s.HangDisk(true), s.Start()); err != nil {
		t.Fatal(err)
	}
	if err := s.HangDisk(true); err != nil {
		t.Skip(err)
	}

	// This fails if the process gets through its sync and exits.
	err = s.Await(t.Context(), time.Millisecond, func(context.Context) error {
		s.disk.mu.Lock()
		defer s.disk.mu.Unlock()
		if len(s.disk.held) == 0 {
			return errors.New("no sync is held")
		}
		return nil
	})
	if err := errors.Join(err, s.HangDisk(false)); err != nil {
		t.Fatal(err)
	}
	if !s.State().Success() {
		t.Errorf("%v\n%s", s.State(), s.LogTail())
	}
}
