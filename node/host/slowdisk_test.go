package host

import (
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weir/disk/memfs"
	"weir/disk/vfs"
)

// slowDisk makes a memfs safe for concurrent use and delays its syncs. Each worker has its own sequence of delays, so a seed fixes their
// relative speed; the remaining order is up to the Go scheduler.
type slowDisk struct {
	mu         sync.Mutex // guards fs and the lanes' random sources
	fs         *memfs.FS
	log, store lane
}

// lane schedules the syncs of one worker.
type lane struct {
	rng     *rand.Rand
	mean    time.Duration
	least   time.Duration // added to every delay
	stalled atomic.Bool   // syncs wait for resume
	blocked atomic.Bool   // a sync has begun to wait
	resume  chan struct{}
}

func newSlowDisk(fs *memfs.FS, seed uint64) *slowDisk {
	d := &slowDisk{fs: fs}
	for i, l := range []*lane{&d.log, &d.store} {
		l.rng, l.resume = rand.New(rand.NewPCG(seed, uint64(i))), make(chan struct{})
		l.mean = []time.Duration{0, 100 * time.Microsecond, time.Millisecond}[l.rng.IntN(3)]
	}
	return d
}

// lock locks the disk and returns the function that unlocks it.
func (d *slowDisk) lock() func() {
	d.mu.Lock()
	return d.mu.Unlock
}

// delay waits until a sync of the named file or directory may proceed.
func (d *slowDisk) delay(name string) {
	l := &d.store
	if strings.Contains(name, "/wal") {
		l = &d.log
	}
	if l.stalled.Load() {
		l.blocked.Store(true)
		<-l.resume
	}
	d.mu.Lock()
	latency := l.least + time.Duration(l.rng.ExpFloat64()*float64(l.mean))
	d.mu.Unlock()
	time.Sleep(latency)
}

func (d *slowDisk) Create(name string) (vfs.File, error) {
	defer d.lock()()
	f, err := d.fs.Create(name)
	return slowFile{d, f, name}, err
}

func (d *slowDisk) Open(name string) (vfs.File, error) {
	defer d.lock()()
	f, err := d.fs.Open(name)
	return slowFile{d, f, name}, err
}

func (d *slowDisk) SyncDir(dir string) error {
	d.delay(dir)
	defer d.lock()()
	return d.fs.SyncDir(dir)
}

func (d *slowDisk) Rename(from, to string) error        { defer d.lock()(); return d.fs.Rename(from, to) }
func (d *slowDisk) Remove(name string) error            { defer d.lock()(); return d.fs.Remove(name) }
func (d *slowDisk) List(dir string) ([]string, error)   { defer d.lock()(); return d.fs.List(dir) }
func (d *slowDisk) MkdirAll(dir string) error           { defer d.lock()(); return d.fs.MkdirAll(dir) }
func (d *slowDisk) Free() (int64, error)                { defer d.lock()(); return d.fs.Free() }
func (d *slowDisk) Lock(name string) (io.Closer, error) { defer d.lock()(); return d.fs.Lock(name) }

type slowFile struct {
	disk *slowDisk
	file vfs.File
	name string
}

func (f slowFile) Sync() error {
	f.disk.delay(f.name)
	defer f.disk.lock()()
	return f.file.Sync()
}

func (f slowFile) ReadAt(p []byte, off int64) (int, error) {
	defer f.disk.lock()()
	return f.file.ReadAt(p, off)
}

func (f slowFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.disk.lock()()
	return f.file.WriteAt(p, off)
}

func (f slowFile) Truncate(size int64) error { defer f.disk.lock()(); return f.file.Truncate(size) }
func (f slowFile) Size() (int64, error)      { defer f.disk.lock()(); return f.file.Size() }
func (f slowFile) Close() error              { defer f.disk.lock()(); return f.file.Close() }
