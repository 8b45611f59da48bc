package world

import (
	"weir/disk/checkpoint"
	"weir/disk/cryptfs"
	"weir/disk/memfs"
	"weir/node/storage"
	"weir/spec/ident"
)

// emptyDisk returns a disk with the properties that the plan asks for.
func (w *World) emptyDisk(seed uint64) *memfs.FS {
	options := memfs.Options{SectorBytes: w.plan.Disk.SectorBytes, Seed: seed}
	if w.plan.Disk.Encrypted {
		options.AtomicBytes = cryptfs.CellBytes
	}
	return memfs.New(options)
}

// chooseKey sets the encryption of the next incarnation. Every server has a key of its own, which is rotated at its first restart on a
// sound disk. The cipher alternates.
func (m *machine) chooseKey() {
	switch e := &m.Encryption; {
	case !m.w.plan.Disk.Encrypted:
		return
	case e.Key == "":
		e.Key, e.Iterations = "first key of "+m.Name, 1
	case e.PreviousKey == "" && len(m.active) == 0 && !m.filled:
		e.Key, e.PreviousKey = "second key of "+m.Name, e.Key
	}
	m.Encryption.Cipher = cryptfs.Cipher(m.boots % 2)
}

// imageOf returns what a crash would leave of a directory, along with the files that are needed to decrypt it.
func (m *machine) imageOf(dir string, strategy memfs.Strategy) *memfs.FS {
	return m.Disk.CrashUnder([]string{dir, Dir + "/keys"}, strategy, 0)
}

// durableCheckpoint loads the checkpoint of a group that a power loss would leave.
func (m *machine) durableCheckpoint(group ident.Group) (checkpoint.State, error) {
	dir := Dir + "/" + storage.GroupDir(group) + "/checkpoint"
	files, err := m.Decrypted(m.imageOf(dir, memfs.LoseAll))
	if err != nil {
		return checkpoint.State{}, err
	}
	return checkpoint.Load(files, dir, group)
}
