// Package crash enumerates what power losses can do to the storage of a node.
//
// For each generated workload it stops before every call that changes the disk, and for every way in which the un-synced
// bytes and names may survive it recovers a node, compares it with what had been acknowledged, lets it run a little,
// crashes it once more at a keyed call of the recovery or of what follows, and recovers and compares again. Each sync also
// fails once, after which the process is killed and the next one finds bytes that only the cache has. At the end
// of a workload it also damages bytes at rest: then every group must be as acknowledged or be reported, and every message
// must read as stored or be reported. Everything is a pure function of the number of the workload. It tests storage
// alone: protocols and engines are the simulator's business.
package crash

import (
	"errors"
	"fmt"

	"weir/disk/cryptfs"
	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/storage"
	"weir/spec/ident"
)

// Options say what to run.
type Options struct {
	// Workloads is how many workloads are run, numbered from From.
	Workloads int
	From      uint64
	// Planted says that the storage carries a planted fault: a failed assertion is one more way of finding it.
	Planted bool
	// Directed is the name of a plant for which only the crashes that concern it are tried, or "".
	Directed string
	// FailuresMax is the number of failures that ends the run; 0 means 1.
	FailuresMax int
	// Damages is the number of corruptions tried after each workload; 0 means 40.
	Damages int
	// NoCrashes leaves out the crashes and tries damage only.
	NoCrashes bool
	// Encrypted runs all workloads with encryption at rest, instead of one in encryptedShare.
	Encrypted bool
}

// Report is the outcome of a run.
type Report struct {
	// Workloads, Images and States count what was run: an image is one way for a disk to survive a crash, a state is one
	// recovered disk. Equal images are recovered once.
	Workloads, Images, States int
	// Calls counts the calls of the disk at which crashes were tried.
	Calls int
	// Fitted counts the blocks of snapshots that had to be fitted between those of the receiver while crashes were tried.
	Fitted   int
	Failures []Failure
}

// Failure is one broken promise.
type Failure struct {
	// Workload is the number of the workload: running it alone shows the failure again.
	Workload uint64
	// Call is the call of the disk before which the power went, Strategy how the disk survived; for damage, what was
	// damaged.
	Call     string
	Strategy string
	Err      error
}

// String describes the failure in one line.
func (f Failure) String() string {
	return fmt.Sprintf("workload %d, before %s, %s: %v", f.Workload, f.Call, f.Strategy, f.Err)
}

// One workload in lazyShare runs in lazy mode.
const lazyShare = 4

// One workload in encryptedShare is encrypted.
const encryptedShare = 7

// One workload in gapsShare skips sequences.
const gapsShare = 5

// In one workload in lagsShare a group catches up again and again. In the others it seldom has blocks to keep.
const lagsShare = 9

// segmentBytes is the size of log segments, small so that workloads fill several.
const segmentBytes = 8192

// Run enumerates.
func Run(o Options) Report {
	options := storage.Options{Log: wal.Options{SegmentBytes: segmentBytes, LiveSegmentsMax: 4}}
	o.FailuresMax = max(1, o.FailuresMax)
	if o.Damages == 0 {
		o.Damages = 40
	}
	var r Report
	for i := range uint64(max(0, o.Workloads)) {
		e := enumerator{number: o.From + i, options: options, report: &r, failuresMax: o.FailuresMax, seen: map[uint64]bool{}}
		e.directed = o.Directed
		if o.Encrypted || !o.Planted && e.number%encryptedShare == encryptedShare-1 {
			e.options.Encryption = storage.Encryption{Key: "first", Cipher: cryptfs.Cipher(e.number % 2), Iterations: 1}
		}
		if o.Planted {
			e.planted(o.Damages, !o.NoCrashes)
		} else {
			e.workload(o.Damages, !o.NoCrashes)
		}
		r.Workloads++
		if len(r.Failures) >= o.FailuresMax {
			break
		}
	}
	return r
}

// enumerator runs one workload.
type enumerator struct {
	number      uint64
	options     storage.Options
	report      *Report
	failuresMax int
	directed    string
	seen        map[uint64]bool // disks already recovered, with the ledger that they were checked against
}

func (e *enumerator) fail(call, strategy string, err error) {
	e.report.Failures = append(e.report.Failures, Failure{e.number, call, strategy, err})
}

func (e *enumerator) done() bool { return len(e.report.Failures) >= e.failuresMax }

// planted runs a workload of a faulty storage, for which an assertion is a way of being caught.
func (e *enumerator) planted(damages int, crashes bool) {
	defer func() {
		if failed := recover(); failed != nil {
			e.fail("an assertion", "any", fmt.Errorf("%v", failed))
		}
	}()
	e.workload(damages, crashes)
}

// workload runs a workload, if asked for with crashes at every call, then tries damage.
func (e *enumerator) workload(damages int, crashes bool) {
	seed := memfs.Hash(e.number, "crash")
	if e.number%gapsShare == gapsShare/2 {
		seed = seed<<8 | gapsMark
	}
	fs := e.newDisk(seed)
	l := &ledger{seed: seed}
	busy := false
	var n *node
	fs.OnOp(func(op memfs.Op) {
		if !crashes || busy || e.done() || op.Kind&memfs.OpChanges == 0 || !concerns(e.directed, n) {
			return
		}
		busy = true
		e.crashes(fs, op, l)
		if op.Kind == memfs.OpSync && !e.done() {
			e.failSync(fs, op, l)
		}
		busy = false
	})
	encryption := e.options.Encryption
	forges := e.number%forgersShare == 0
	if forges {
		e.options.Encryption = storage.Encryption{} // the forger reads the log; changeKey encrypts the directory afterwards
		e.options.Log.FirstSegment = 1<<33 + seed%(1<<20)
	}
	e.options.Log.Lazy = e.number%lazyShare == 1
	n, _, err := start(fs, seed, seed, e.options)
	if err == nil {
		s := script{node: n, ledger: l, key: seed, steps: scriptSteps, lags: e.number%lagsShare == lagsShare-1}
		if forges {
			s.disk, s.options = fs, e.options
		}
		err = s.run()
		e.report.Fitted += s.fitted
		if err == nil {
			err = l.verify(n, nil, false)
		}
		err = errors.Join(err, n.storage.Close())
	}
	if err == nil && encryption.Key != "" {
		err = e.changeKey(fs, l, encryption)
	}
	if err != nil {
		e.fail("the end", "no crash", err)
		return
	}
	fs.OnOp(nil)
	for i := range uint64(damages) {
		if e.done() {
			return
		}
		e.damage(fs, l, memfs.Hash(seed, "damage", i))
	}
}

func (e *enumerator) newDisk(seed uint64) *memfs.FS {
	options := memfs.Options{Seed: seed, SectorBytes: 512}
	if seed%4 == 0 {
		options.SectorBytes = 4096
	}
	if e.options.Encryption.Key != "" {
		options.AtomicBytes = cryptfs.CellBytes
	}
	return memfs.New(options)
}

// changeKey restarts the node with a new key, which rotates the old one or encrypts a plaintext directory.
func (e *enumerator) changeKey(fs *memfs.FS, l *ledger, old storage.Encryption) error {
	e.options.Encryption = storage.Encryption{Key: "second", PreviousKey: old.Key, Cipher: cryptfs.AES, Iterations: old.Iterations}
	clear(e.seen) // the same disks recover differently now
	n, damaged, err := start(fs, l.seed, memfs.Hash(l.seed, "new key"), e.options)
	if err != nil {
		return err
	}
	e.options.Encryption.PreviousKey = ""
	return errors.Join(l.verify(n, damaged, false), n.storage.Close())
}

// crashes tries every way of surviving a power loss before the call.
func (e *enumerator) crashes(fs *memfs.FS, op memfs.Op, l *ledger) {
	e.report.Calls++
	strategies := memfs.Strategies()
	if sectors, names := fs.Unsynced(); sectors == 0 && names == 0 {
		strategies = strategies[:1] // all leave the same disk
	}
	known := l.digest()
	for _, strategy := range strategies {
		key := memfs.Hash(l.seed, "image", op.Number, uint64(strategy))
		image := fs.Crash(strategy, key)
		e.report.Images++
		digest := memfs.Hash(known, "disk", image.Digest())
		if e.seen[digest] {
			continue
		}
		e.seen[digest] = true
		if err := e.recover(image, l.clone(), key, true); err != nil {
			e.fail(fmt.Sprintf("call %d (%s)", op.Number, op), strategy.String(), err)
			return
		}
	}
}

// failSync tries a failure of the call, a kill, a start and a power loss. The device fails the unsynced writes of all files, as it may when
// the kernel writes them back by itself.
func (e *enumerator) failSync(fs *memfs.FS, op memfs.Op, l *ledger) {
	key := memfs.Hash(l.seed, "failed sync", op.Number)
	image := fs.Crash(memfs.KeepAll, key)
	aftermath := memfs.DrawAftermath(key)
	image.FailWriteback(dir+"/groups", aftermath, nil)
	image.FailWriteback("", aftermath&^memfs.Pinned, nil) // the log relies on eviction for the space behind its end
	image = image.Crash(memfs.KeepAll, key)
	e.report.Images++

	if err := e.recover(image, l.clone(), key, true); err != nil {
		e.fail(fmt.Sprintf("call %d (%s)", op.Number, op), "failed sync and kill", err)
	}
}

// recoverySteps is how long a recovered node runs before it is compared again.
const recoverySteps = 4

// recover starts a node on a disk, compares it, runs it on, and compares it again after a further crash. With again set a
// further crash strikes at a keyed call on the way.
func (e *enumerator) recover(fs *memfs.FS, l *ledger, key uint64, again bool) (err error) {
	e.report.States++
	if again {
		at := 1 + memfs.Hash(key, "again")%40
		strategy := memfs.Strategies()[memfs.Hash(key, "strategy")%uint64(len(memfs.Strategies()))]
		var inner error
		fs.OnOp(func(op memfs.Op) {
			if op.Number == at {
				inner = e.recover(fs.Crash(strategy, key), l.clone(), memfs.Hash(key, "inner"), false)
				if inner != nil {
					inner = fmt.Errorf("again before call %d (%s), %s: %w", op.Number, op, strategy, inner)
				}
			}
		})
		defer func() { err = errors.Join(err, inner) }()
	}
	n, damaged, err := start(fs, l.seed, memfs.Hash(key, "start"), e.options)
	if err != nil {
		return err
	}
	if err := l.verify(n, damaged, false); err != nil {
		return err
	}
	l.adopt(n, damaged)
	s := script{node: n, ledger: l, key: key, steps: recoverySteps, nextID: l.newest()}
	if err := s.run(); err != nil {
		return err
	}
	n, damaged, err = start(fs.Crash(memfs.LoseAll, key), l.seed, memfs.Hash(key, "start again"), e.options)
	if err != nil {
		return fmt.Errorf("after running on: %w", err)
	}
	if err := l.verify(n, damaged, false); err != nil {
		return fmt.Errorf("after running on: %w", err)
	}
	return nil
}

// damage corrupts one place on the closed disk and checks that recovery never accepts it silently.
func (e *enumerator) damage(clean *memfs.FS, l *ledger, key uint64) {
	e.report.States++
	fs := clean.Crash(memfs.KeepAll, key)
	var files []string
	for _, name := range fs.Files(".") {
		if fs.Size(name) > 0 {
			files = append(files, name)
		}
	}
	name := files[memfs.Hash(key, "file")%uint64(len(files))]
	off := int64(memfs.Hash(key, "offset") % uint64(fs.Size(name)))
	kind := memfs.Rot(memfs.Hash(key, "kind") % 5)
	err := spoil(fs, name, kind, off)
	if err == nil {
		err = e.survivesDamage(fs, l)
	}
	if err != nil {
		e.fail(fmt.Sprintf("the start after damage to %s at %d", name, off), fmt.Sprintf("kind %d", kind), err)
	}
}

// spoil corrupts a file. A kind beyond memfs.RotUnreadable truncates it.
func spoil(fs *memfs.FS, name string, kind memfs.Rot, off int64) error {
	if kind <= memfs.RotUnreadable {
		return fs.Damage(name, kind, off)
	}
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(off), f.Sync(), f.Close())
}

func (e *enumerator) survivesDamage(fs *memfs.FS, l *ledger) error {
	n, damaged, err := start(fs, l.seed, memfs.Hash(l.seed, "damaged"), e.options)
	if err != nil {
		if errCorrupt(err) || errors.Is(err, storage.ErrVersion) || errors.Is(err, vfs.ErrIO) {
			return nil // refused as a whole, with a reason
		}
		return err
	}
	return errors.Join(l.verify(n, damaged, true), n.storage.Close())
}

// adopt makes the recovered state the new baseline: data that survived once must not be lost later.
func (l *ledger) adopt(n *node, damaged map[ident.Group]error) {
	for i := range l.groups {
		a := &l.groups[i]
		g := n.group(a.id)
		if g == nil {
			a.dropped = a.dropped || a.dropping
			a.dropping = true
			a.last, a.pending = 0, 0
			continue
		}
		a.last, a.pending, a.dropping = g.last, g.last, false
		a.term = g.hard.Term
	}
	_ = damaged
}

func (l *ledger) newest() ident.Group {
	var newest ident.Group
	for i := range l.groups {
		newest = max(newest, l.groups[i].id)
	}
	return newest
}
