package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const loopControl = "/dev/loop-control"

// attachLoop puts a file behind a free loop device, and returns the open device. The device detaches itself once it is neither open nor
// mounted. It bypasses the page cache of the file.
func attachLoop(path string) (*os.File, error) {
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	backing, err := os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, 0)
	if err != nil {
		return nil, err
	}
	defer backing.Close()

	config := &unix.LoopConfig{Fd: uint32(backing.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO}}
	// Another program may take the free device first. The kernel then refuses to configure it again.
	const attempts = 100
	for range attempts {
		var loop *os.File
		if loop, err = configureFreeLoop(control, config); !errors.Is(err, unix.EBUSY) {
			return loop, err
		}
	}
	return nil, err
}

func configureFreeLoop(control *os.File, config *unix.LoopConfig) (*os.File, error) {
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, fmt.Errorf("find a free loop device: %w", err)
	}
	loop, err := os.OpenFile("/dev/loop"+strconv.Itoa(number), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlLoopConfigure(int(loop.Fd()), config); err != nil {
		return nil, errors.Join(fmt.Errorf("configure %s, which needs Linux 5.8: %w", loop.Name(), err), loop.Close())
	}
	return loop, nil
}

// writtenTo returns the bytes that the kernel has written to a block device. The count does not begin at 0 for a loop device that was
// used before.
func writtenTo(device string) (int64, error) {
	const sectorsWrittenField, sectorBytes = 6, 512
	path := filepath.Join("/sys/block", filepath.Base(device), "stat")
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(string(text))
	if len(fields) <= sectorsWrittenField {
		return 0, fmt.Errorf("%s has no count of written sectors", path)
	}
	sectors, err := strconv.ParseInt(fields[sectorsWrittenField], 10, 64)
	return sectors * sectorBytes, err
}
