package volume

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	// queueDepth is how many operations may be under way.
	queueDepth = 128
	// imageDescriptor is where the child process inherits the image.
	imageDescriptor = 3
	// niceness puts the child process before the servers and clients, because a real volume does not wait for a processor.
	niceness = -10
)

// devicePath returns the name that the file of FUSE has until the loop device has opened it.
func devicePath(dir string) string { return dir + ".device" }

// Serve is the child process of the volume that is mounted at dir. It reads Limits as JSON from standard input, and confirms each with
// one byte on standard output. When the input ends, it unmounts the volume and returns.
func Serve(dir string) error {
	// Ending before the unmount would leave a broken mount behind. The signal that ends the parent also ends the input.
	signal.Ignore(unix.SIGINT, unix.SIGTERM, unix.SIGHUP, unix.SIGPIPE)
	// Each operation sleeps in a system call, and keeps a processor of the Go scheduler meanwhile.
	runtime.GOMAXPROCS(queueDepth)
	// Only the form for a process group covers all threads. Where it is refused, a busy machine adds to the latency.
	_ = unix.Setpriority(unix.PRIO_PGRP, os.Getpid(), niceness)

	d := &device{RawFileSystem: fuse.NewDefaultRawFileSystem(), image: os.NewFile(imageDescriptor, "image")}
	d.throttle.Store(new(throttle))
	server, err := fuse.NewServer(d, devicePath(dir), &fuse.MountOptions{
		Name: "weir-volume", DirectMountStrict: true, MaxWrite: operationBytes, MaxBackground: queueDepth, CongestionThreshold: queueDepth,
		ExtraCapabilities: fuse.CAP_ASYNC_DIO, // otherwise the loop device would have one operation under way at a time
	})
	if err != nil {
		return fmt.Errorf("mount a file of FUSE: %w", err)
	}

	unmounted := make(chan error, 1)
	go func() {
		d.follow(os.Stdin, os.Stdout)
		unmounted <- errors.Join(unmount(dir), unmount(devicePath(dir)))
	}()
	server.Serve() // until the loop device closes the file
	return <-unmounted
}

// device is a file system of FUSE whose root is a regular file. It has no write cache, like a cloud volume, so it needs no fsync.
type device struct {
	fuse.RawFileSystem
	image    *os.File
	throttle atomic.Pointer[throttle]
}

// follow applies the limits that the parent sends. It lifts them when the parent is done or gone.
func (d *device) follow(in io.Reader, out io.Writer) {
	defer d.throttle.Store(new(throttle))
	for decoder := json.NewDecoder(in); ; {
		var limits Limits
		if decoder.Decode(&limits) != nil {
			return
		}
		d.throttle.Store(&throttle{limits: limits})
		if _, err := out.Write([]byte{'\n'}); err != nil {
			return
		}
	}
}

func (d *device) GetAttr(_ <-chan struct{}, _ *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	info, err := d.image.Stat()
	if err != nil {
		return fuse.ToStatus(err)
	}
	out.Attr = fuse.Attr{Ino: fuse.FUSE_ROOT_ID, Mode: unix.S_IFREG | 0o600, Nlink: 1, Size: uint64(info.Size())}
	out.SetTimeout(24 * time.Hour)
	return fuse.OK
}

func (d *device) Read(_ <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	n, status := d.operate(d.image.ReadAt, buffer[:in.Size], in.Offset)
	return fuse.ReadResultData(buffer[:n]), status
}

func (d *device) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	n, status := d.operate(d.image.WriteAt, data, in.Offset)
	return uint32(n), status
}

// operate reads or writes the image, and returns when the operation is due, or soon after the limits have changed. The time that the
// image takes is part of the latency.
func (d *device) operate(transfer func([]byte, int64) (int, error), data []byte, offset uint64) (int, fuse.Status) {
	admitted := d.throttle.Load()
	due := admitted.admit(time.Now(), len(data))
	n, err := transfer(data, int64(offset))

	for time.Until(due) > 0 && d.throttle.Load() == admitted {
		// The timers of an idle Go process are up to a millisecond late. A sleep that is interrupted goes on in the next pass.
		pause := unix.NsecToTimespec(int64(min(time.Until(due), burst)))
		_ = unix.Nanosleep(&pause, nil)
	}
	return n, fuse.ToStatus(err)
}
