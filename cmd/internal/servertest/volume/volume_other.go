//go:build !linux

package volume

import (
	"errors"
	"runtime"
)

var errNotLinux = errors.New("an emulated volume needs Linux, and this is " + runtime.GOOS)

// Available returns an error, because volumes need Linux.
func Available() error { return errNotLinux }

// Serve fails on this system.
func Serve(string) error { return errNotLinux }

// Volume cannot be mounted on this system.
type Volume struct{}

// Mount fails on this system.
func Mount([]string, string, Limits) (*Volume, error) { return nil, errNotLinux }

// Lift fails on this system.
func (*Volume) Lift() error { return errNotLinux }

// Written fails on this system.
func (*Volume) Written() (int64, error) { return 0, errNotLinux }

// Close fails on this system.
func (*Volume) Close() error { return errNotLinux }
