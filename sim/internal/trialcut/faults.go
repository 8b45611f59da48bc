package trialcut

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/storage"
	"weir/sim/internal/keyed"
)

// A run can afford few corrupt files and failed starts, because each one switches checks off. A copy of the disk can have any number.

// CutAndFailStart tries a crash, a start during which one disk call fails, and then a power cut. That start may fail, but it must not take
// the error for damage, and must leave the data intact for the next start.
func (t Trial) CutAndFailStart(p *Promises) error {
	r := keyed.Key(t.Key).Rand("failed start")
	cut := t.crash(keyed.Pick(r, memfs.Strategies()...))
	if err := cut.complicateStart(r); err != nil {
		return err
	}

	perMille := keyed.Pick(r, 4, 10, 25)
	var failed memfs.Op
	cut.Disk.OnOp(func(call memfs.Op) {
		if failed.Kind == 0 && r.Chance(perMille) {
			failed = call
			cut.Disk.Inject(memfs.Fault{On: call.Kind, Times: 1, Err: call.Kind.DrawError(r.Uint64())})
		}
	})

	options := cut.Options
	options.Patient = true
	options.Log.BufferBytes = 0
	var broken error
	if _, groups, err := storage.Open(cut.Disk, cut.Dir, options); err == nil {
		broken = p.check(groups, func(*event.Group) bool { return false })
	}
	if broken = cmp.Or(broken, cut.Cut(p, memfs.LoseAll)); broken != nil {
		return fmt.Errorf("if the call %q of the next start fails, %w", failed, broken)
	}
	return nil
}

// foreignNames resemble the names of the server's files.
var foreignNames = []string{"1.seg", "000000000000000F.seg", "0000000000000000.seg", "1.ckpt", "00000000000000FF.ckpt", "1.blk"}

// complicateStart sometimes fills the disk, turns encryption on, or leaves files of another program among those of the server.
func (t *Trial) complicateStart(r *keyed.Rand) error {
	switch {
	case r.Chance(150):
		t.Disk.SetCapacity(t.Disk.Used())
	case r.Chance(50) && t.Options.Encryption.Key == "":
		t.Options.Encryption = storage.Encryption{Key: "new at this start", Iterations: 1}
	case r.Chance(200):
		for _, file := range t.Disk.Files(t.Dir) {
			foreign, err := t.Disk.Create(path.Join(path.Dir(file), keyed.Pick(r, foreignNames...)))
			if err == nil {
				err = foreign.Close()
			}
			if err != nil && !errors.Is(err, vfs.ErrExist) {
				return err
			}
		}
	}
	return nil
}

// CutAndDamage tries a power cut after which files are corrupt, truncated or missing. Recovery may then lose promised data, but the
// next start and the one after it have to report that. The mark of the log must be up to date.
func (t Trial) CutAndDamage(p *Promises) error {
	cut := t.crash(memfs.LoseAll)
	damage, err := cut.damageFiles(keyed.Key(t.Key).Rand("damage"))
	if err != nil {
		return err
	}

	for start := range 2 {
		groups, mayHideGroups, err := cut.recover()
		if refusesToStart := err != nil; refusesToStart {
			return nil
		}
		reported := func(found *event.Group) bool { return found != nil || mayHideGroups }
		if err := p.withoutCheckpoints().check(groups, reported); err != nil {
			return fmt.Errorf("with %s, %w, and start %d does not report that", strings.Join(damage, " and "), err, start+1)
		}
		cut = cut.crash(memfs.LoseAll)
	}
	return nil
}

// withoutCheckpoints returns promises that an older checkpoint can keep too, if the log has the entries since then. A corrupt last update
// of a checkpoint looks torn.
func (p *Promises) withoutCheckpoints() *Promises {
	relaxed := Promised(nil)
	for id, g := range p.groups { // order-free: copies a map
		relaxed.groups[id] = &group{term: g.term, vote: g.vote, entries: g.entries}
	}
	return relaxed
}

// damageFiles damages one file in several places, or removes files, and says how. It does not corrupt two segments, because only the header
// of a segment says where the segment before it ends.
func (t Trial) damageFiles(r *keyed.Rand) (damage []string, err error) {
	corrupt := func(file string, kind memfs.Rot, offset int) {
		if int64(offset) < t.Disk.Size(file) {
			err = errors.Join(err, t.Disk.Damage(file, kind, int64(offset)))
			damage = append(damage, fmt.Sprintf("%v at offset %d of %s", kind, offset, file))
		}
	}
	mark := path.Join(t.Dir, "wal", wal.MarkName)
	var files []string
	for len(files) == 0 {
		suffix := keyed.Pick(r, ".seg", ".seg", ".seg", ".ckpt", ".draft", "")
		files = slices.DeleteFunc(t.Disk.Files(t.Dir), func(file string) bool {
			return !strings.HasSuffix(file, suffix) || file == mark || t.Disk.Size(file) == 0
		})
	}
	file := keyed.Pick(r, files...)

	switch size := int(t.Disk.Size(file)); {
	case r.Chance(150):
		// Without the mark, zeros pass for a write that never happened, and encryption turns any corruption into zeros.
		for slot := 0; slot < int(t.Disk.Size(mark)); slot += 4096 {
			corrupt(mark, keyed.Pick(r, memfs.RotNoise, memfs.RotUnreadable), slot)
		}
		if t.Options.Encryption.Key == "" {
			corrupt(file, keyed.Pick(r, memfs.RotBit, memfs.RotUnreadable), r.Below(64))
		}
	case r.Chance(200):
		for _, file := range files {
			if path.Dir(file) != t.Dir && r.Chance(600) {
				err = errors.Join(err, t.Disk.Remove(file), t.Disk.SyncDir(path.Dir(file)))
				damage = append(damage, "no file "+file)
			}
		}
	default:
		for range r.Between(1, 4) {
			kind := keyed.Pick(r, memfs.RotBit, memfs.RotBit, memfs.RotZeros, memfs.RotNoise, memfs.RotUnreadable, memfs.RotTruncated)
			corrupt(file, kind, keyed.Pick(r, r.Below(size), r.LogBetween(1, size)-1)) // headers are at the beginning
		}
	}
	return damage, err
}
