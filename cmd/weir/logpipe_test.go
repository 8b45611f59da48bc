//go:build unix

package main

import (
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

func TestAServerOutlivesTheReaderOfItsLog(t *testing.T) {
	reader, writer, err := os.Pipe()
	succeed(t, err)
	s := &server{t: t, dir: t.TempDir()}
	s.launch = func(cmd *exec.Cmd) error {
		defer writer.Close()
		cmd.Stdout, cmd.Stderr = writer, writer
		go func() { _, _ = io.Copy(s.log, reader) }() // it ends with an error when the pipe is closed
		return cmd.Start()
	}
	s.start()
	succeed(t, reader.Close())

	// A shutdown logs several lines.
	if code := s.end(syscall.SIGINT); code != 0 {
		t.Errorf("the server has ended with %v", s.cmd.ProcessState)
	}
}
