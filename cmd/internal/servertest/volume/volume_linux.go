package volume

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"weir/disk/osfs"
)

const (
	// largestSize is the size of a volume, unless the disk of its image has less room.
	largestSize = 32 << 30
	// exitPatience is how long the child process may outlive the unmount.
	exitPatience = 10 * time.Second

	mkfs = "mkfs.ext4"
)

// Available returns an error that says what this machine lacks for a volume, or nil.
func Available() error {
	if os.Geteuid() != 0 {
		return errors.New("an emulated volume needs root, because it mounts a file system; run the command with sudo")
	}
	for _, path := range []string{"/dev/fuse", loopControl} {
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("an emulated volume needs the kernel modules fuse and loop, and in a container their devices: %w", err)
		}
	}
	if _, err := exec.LookPath(mkfs); err != nil {
		return fmt.Errorf("an emulated volume needs the package e2fsprogs: %w", err)
	}
	return nil
}

// Volume is a mounted volume. It is not safe for concurrent use.
type Volume struct {
	dir    string
	limits Limits
	loop   string // the path of the loop device

	child         *exec.Cmd
	requests      io.WriteCloser
	confirmations io.Reader
	childErrors   strings.Builder // valid once the child has ended
}

// Mount creates the directory dir, and mounts a new, empty volume there. The image is on the same disk as dir. The command must call Serve
// with the one argument that is appended to it. The caller must close the volume.
func Mount(command []string, dir string, limits Limits) (*Volume, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	v := &Volume{dir: dir, limits: limits}
	if err := v.startChild(command); err != nil {
		return nil, errors.Join(fmt.Errorf("start the process of a volume: %w", err), os.Remove(dir))
	}
	if err := v.mount(); err != nil {
		return nil, errors.Join(fmt.Errorf("mount a volume at %s: %w", dir, err), v.Close())
	}
	return v, nil
}

func (v *Volume) startChild(command []string) error {
	image, err := createImage(filepath.Dir(v.dir))
	if err != nil {
		return err
	}
	defer image.Close()

	v.child = exec.Command(command[0], slices.Concat(command[1:], []string{v.dir})...)
	v.child.ExtraFiles = []*os.File{image}
	v.child.Stderr = &v.childErrors
	// The child must outlive a signal to the process group of its parent, so that it can unmount the volume.
	v.child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if v.requests, err = v.child.StdinPipe(); err != nil {
		return err
	}
	if v.confirmations, err = v.child.StdoutPipe(); err != nil {
		return err
	}

	if err := os.WriteFile(devicePath(v.dir), nil, 0o600); err != nil {
		return err
	}
	if err := v.child.Start(); err != nil {
		return errors.Join(err, os.Remove(devicePath(v.dir)))
	}
	return nil
}

// createImage returns a sparse file without a name.
func createImage(dir string) (*os.File, error) {
	free, err := osfs.FreeBytes(dir)
	if err != nil {
		return nil, err
	}
	image, err := os.CreateTemp(dir, "image")
	if err != nil {
		return nil, err
	}
	if err := errors.Join(os.Remove(image.Name()), image.Truncate(min(free, largestSize))); err != nil {
		return nil, errors.Join(err, image.Close())
	}
	return image, nil
}

func (v *Volume) mount() error {
	// The first confirmation shows that the child serves its file.
	if err := v.limit(Limits{}); err != nil {
		return err
	}
	loop, err := attachLoop(devicePath(v.dir))
	if err != nil {
		return err
	}
	defer loop.Close()
	v.loop = loop.Name()
	if err := unmount(devicePath(v.dir)); err != nil {
		return err
	}

	// A new image has only zeros. Writing them again, which the kernel would do in the background, would use up the bandwidth.
	format := exec.Command(mkfs, "-q", "-b", "4096", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", v.loop)
	if out, err := format.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", mkfs, err, out)
	}
	if err := unix.Mount(v.loop, v.dir, "ext4", unix.MS_NOSUID|unix.MS_NODEV, "noinit_itable"); err != nil {
		return os.NewSyscallError("mount", err)
	}
	return v.limit(v.limits)
}

// limit returns once the child applies the limits.
func (v *Volume) limit(limits Limits) error {
	err := json.NewEncoder(v.requests).Encode(limits)
	if err == nil {
		_, err = io.ReadFull(v.confirmations, make([]byte, 1))
	}
	if err != nil {
		return fmt.Errorf("the process of the volume has ended: %w", err)
	}
	return nil
}

// Lift removes the limits. A process cannot exit while it waits for the volume, so call Lift before you wait for one to exit.
func (v *Volume) Lift() error {
	v.limits = Limits{}
	return v.limit(v.limits)
}

// Written returns a counter of the bytes that are written to the volume, including the file system's own. Only differences have a meaning.
// So that unsynced writes count too, it first flushes the page cache, without limits.
func (v *Volume) Written() (int64, error) {
	root, err := os.Open(v.dir)
	if err != nil {
		return 0, err
	}
	defer root.Close()

	if err := errors.Join(v.limit(Limits{}), unix.Syncfs(int(root.Fd())), v.limit(v.limits)); err != nil {
		return 0, fmt.Errorf("flush the volume at %s: %w", v.dir, err)
	}
	return writtenTo(v.loop)
}

// Close discards the volume with its data, and removes its directory. No file on the volume may be open.
func (v *Volume) Close() error {
	// The child would unmount the volume too, but it may have been killed. If so, Wait reports that.
	_ = v.Lift()
	err := errors.Join(unmount(v.dir), unmount(devicePath(v.dir)), v.requests.Close())

	overdue := time.AfterFunc(exitPatience, func() { _ = v.child.Process.Kill() })
	defer overdue.Stop()
	if exit := v.child.Wait(); exit != nil {
		err = errors.Join(err, fmt.Errorf("the process of the volume at %s has failed (%w): %s", v.dir, exit, strings.TrimSpace(v.childErrors.String())))
	}
	return err
}

// unmount detaches what is mounted at path, if anything. It also removes the mount point, which detaches the copies of the mount in other
// mount namespaces.
func unmount(path string) error {
	err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	// If the unmount has failed and something is mounted, the removal fails too.
	if removal := os.Remove(path); removal != nil && !errors.Is(removal, fs.ErrNotExist) {
		return errors.Join(os.NewSyscallError("umount", err), removal)
	}
	return nil
}
