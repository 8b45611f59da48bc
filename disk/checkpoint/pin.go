package checkpoint

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"weir/disk/record"
	"weir/disk/vfs"
)

// Pin is a snapshot of a store's state that stays readable while the store is written.
type Pin struct {
	// Index and Term are the newest log entry that the state includes.
	Index, Term uint64
	// IDs are the ids of the sections, ascending.
	IDs []uint64

	store      *Store
	generation uint64
	key        *record.Key
	f          vfs.File
	places     []place
}

// Pin pins the newest durable state; nil when there is none. The file of the state stays until Release.
func (s *Store) Pin() (*Pin, error) {
	if err := s.Settle(); err != nil || s.generation == 0 {
		return nil, err
	}
	f, err := s.fs.Open(s.path(fileName(s.generation)))
	if err != nil {
		return nil, fmt.Errorf("open checkpoint %d: %w", s.generation, err)
	}
	p := &Pin{Index: s.last.index, Term: s.last.term, store: s, generation: s.generation, key: s.key, f: f}
	for _, section := range s.sections.ascending() {
		p.IDs = append(p.IDs, section.id)
		p.places = append(p.places, section.place)
	}
	s.pinned = append(s.pinned, s.generation)
	return p, nil
}

// Size is the length and the checksum of the data of section i: the CRC-32C of its id, little-endian, and its data.
func (p *Pin) Size(i int) (bytes int, sum uint32) { return int(p.places[i].n), p.places[i].sum }

// Read reads the data of section i. The error wraps ErrCorrupt when it is damaged.
func (p *Pin) Read(i int) ([]byte, error) {
	at := p.places[i]
	frame := make([]byte, at.size(p.key))
	err := vfs.ReadFull(p.f, frame, at.off)
	if errors.Is(err, vfs.ErrIO) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, fmt.Errorf("read section %d of checkpoint %d: %w", p.IDs[i], p.generation, err)
	}
	return at.section(frame, p.IDs[i], p.key)
}

// Release ends the pin, and removes its file if a newer generation has replaced it.
func (p *Pin) Release() error {
	s := p.store
	if i := slices.Index(s.pinned, p.generation); i >= 0 {
		s.pinned = slices.Delete(s.pinned, i, i+1)
	}
	err := p.f.Close()
	if s.settled {
		err = errors.Join(err, s.removeOld())
	}
	return err
}

// Section reads a section of the newest state; nil when there is none with the id.
func (s *Store) Section(id uint64) ([]byte, error) {
	at := s.sections.get(id)
	if at.off == 0 {
		return nil, nil
	}
	if err := s.open(); err != nil {
		return nil, err
	}
	p := Pin{IDs: []uint64{id}, generation: s.generation, key: s.key, f: s.f, places: []place{at}}
	return p.Read(0)
}

// Verify reads the newest state again. The error wraps ErrCorrupt when it is damaged.
func (s *Store) Verify() error { return s.verify(s.fs) }

// Scrub is Verify past the cache of the operating system.
func (s *Store) Scrub() error {
	err := s.verify(deviceFS{s.fs})
	if err == nil || !s.unconfirmed {
		return err
	}

	// That the device lacks an update in doubt is no damage.
	if failure := s.confirm(); failure != nil {
		return cmp.Or(s.Verify(), failure)
	}
	return s.verify(deviceFS{s.fs})
}

// deviceFS opens files whose reads go to the device.
type deviceFS struct{ vfs.FS }

// Open implements vfs.FS.
func (d deviceFS) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	return vfs.FromDevice(f), err
}

func (s *Store) verify(fs vfs.FS) error {
	if s.generation == 0 {
		return nil
	}
	f, err := readGeneration(fs, s.dir, s.group, s.generation, nil)
	if err == nil && f.last.number < s.last.number {
		err = fmt.Errorf("checkpoint %d ends at update %d of %d: %w", s.generation, f.last.number, s.last.number, ErrCorrupt)
	}
	return err
}
