//go:build linux

package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
)

const (
	diskBytes   = 320 << 20 // XFS needs 300 MiB
	sectorBytes = 512
)

// supply is the power of all disks of a machine.
type supply struct {
	// While failing is set, any flush may set off. From then on no disk answers.
	failing, off atomic.Bool
}

// disk is a drive with a volatile write cache, which qemu reaches as a network block device (NBD). Only a flush makes writes durable.
type disk struct {
	listener net.Listener
	power    *supply
	attached sync.Mutex // held while a guest is connected

	mu     sync.Mutex
	medium []byte
	cache  []write  // oldest first
	faulty []extent // the next write that touches one of these fails
	pool   pool
	failed atomic.Int64
}

type write struct {
	offset int
	data   []byte
}

// extent is a range of bytes, without end.
type extent struct{ start, end int }

// newDisk creates an empty disk in a file, and serves it until it is closed.
func newDisk(file string, power *supply) (*disk, error) {
	f, err := os.Create(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := f.Truncate(diskBytes); err != nil {
		return nil, err
	}

	d := &disk{power: power}
	if d.medium, err = syscall.Mmap(int(f.Fd()), 0, diskBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED); err != nil {
		return nil, err
	}
	if d.listener, err = net.Listen("unix", file+".nbd"); err != nil {
		return nil, errors.Join(err, syscall.Munmap(d.medium))
	}
	go func() {
		for conn, err := d.listener.Accept(); err == nil; conn, err = d.listener.Accept() {
			d.serve(conn)
		}
	}()
	return d, nil
}

// close leaves in the file what the guest, which must have ended, saw last.
func (d *disk) close() error {
	d.loseCache(1)
	return errors.Join(d.listener.Close(), syscall.Munmap(d.medium))
}

func (d *disk) read(offset int, into []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()

	copy(into, d.medium[offset:])
	for _, w := range d.cache {
		if start := max(offset, w.offset); start < min(offset+len(into), w.offset+len(w.data)) {
			copy(into[start-offset:], w.data[start-w.offset:])
		}
	}
}

// write keeps data. A write that fails changes nothing.
func (d *disk) write(offset int, data []byte) syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()

	if slices.ContainsFunc(d.faulty, func(e extent) bool { return offset < e.end && e.start < offset+len(data) }) {
		d.faulty = nil
		d.failed.Add(1)
		return syscall.EIO
	}
	if !d.pool.allocate(extent{offset, offset + len(data)}) {
		d.failed.Add(1)
		return syscall.ENOSPC
	}
	d.cache = append(d.cache, write{offset, data})
	return 0
}

func (d *disk) flush() {
	d.mu.Lock()
	defer d.mu.Unlock()

	// Most flushes follow one append to the log. Those with more writes, as for checkpoints and new files, get a larger share of the cuts.
	if d.power.failing.Load() && rand.N(100) < len(d.cache) {
		d.power.off.Store(true)
		return
	}
	for _, w := range d.cache {
		copy(d.medium[w.offset:], w.data)
	}
	d.cache = nil
}

// failOnce makes the next write to one of the extents fail, in place of those that were named before.
func (d *disk) failOnce(extents []extent) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faulty = extents
}

// loseCache waits until no guest is connected, and empties the cache. Each sector reaches the medium with the chance survival.
func (d *disk) loseCache(survival float64) (droppedBytes int) {
	d.attached.Lock()
	defer d.attached.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, w := range d.cache {
		for sector := range slices.Chunk(w.data, sectorBytes) {
			if rand.Float64() < survival {
				copy(d.medium[w.offset:], sector)
			} else {
				droppedBytes += len(sector)
			}
			w.offset += len(sector)
		}
	}
	d.cache = nil
	return droppedBytes
}

// The part of NBD that a disk needs: the oldstyle greeting and simple replies. The greeting offers no other commands.
const (
	nbdMagic, nbdOldstyle, nbdReplyMagic   = 0x4e42444d41474943, 0x00420281861253, 0x67446698
	nbdHasFlags, nbdSendFlush, nbdSendTrim = 1, 4, 32
	nbdRead, nbdWrite, nbdFlush, nbdTrim   = 0, 1, 3, 4
)

type nbdGreeting struct {
	Magic, Style, Size uint64
	Flags              uint32
	_                  [124]byte
}

type nbdRequest struct {
	Magic          uint32
	Flags, Command uint16
	Cookie, Offset uint64
	Length         uint32
}

// serve answers one guest. Each error of the connection means that the guest has ended.
func (d *disk) serve(conn net.Conn) {
	d.attached.Lock()
	defer d.attached.Unlock()
	defer conn.Close()

	in := bufio.NewReader(conn)
	greeting := nbdGreeting{Magic: nbdMagic, Style: nbdOldstyle, Size: diskBytes, Flags: nbdHasFlags | nbdSendFlush | nbdSendTrim}
	err := binary.Write(conn, binary.BigEndian, greeting)
	for err == nil {
		err = d.answer(in, conn)
	}
}

func (d *disk) answer(in io.Reader, out io.Writer) error {
	var r nbdRequest
	if err := binary.Read(in, binary.BigEndian, &r); err != nil {
		return err
	}
	var data []byte
	if r.Command != nbdTrim {
		data = make([]byte, r.Length)
	}
	if r.Command == nbdWrite {
		if _, err := io.ReadFull(in, data); err != nil {
			return err
		}
	}

	var errno syscall.Errno
	switch {
	case d.power.off.Load():
	case r.Command == nbdRead:
		d.read(int(r.Offset), data)
	case r.Command == nbdWrite:
		errno, data = d.write(int(r.Offset), data), nil
	case r.Command == nbdFlush:
		d.flush()
	case r.Command == nbdTrim:
		d.pool.release(extent{int(r.Offset), int(r.Offset) + int(r.Length)})
	default:
		return errors.ErrUnsupported
	}
	if d.power.off.Load() {
		return nil
	}

	reply := binary.BigEndian.AppendUint32(nil, nbdReplyMagic)
	reply = binary.BigEndian.AppendUint32(reply, uint32(errno))
	reply = binary.BigEndian.AppendUint64(reply, r.Cookie)
	_, err := out.Write(append(reply, data...))
	return err
}
