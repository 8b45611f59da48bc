package salvage

import (
	"errors"
	"path"
	"regexp"

	"weir/disk/vfs"
)

const sectorBytes = 512

// formatText matches the format file of any release, later ones too: those must be refused, not taken for damage.
var formatText = regexp.MustCompile(`^weir data [1-9]\d*(, encrypted)?\n$`)

// tolerant is a data directory whose unreadable sectors read as zeros, which checksums then reject, and which has no format file if that is
// damaged.
type tolerant struct {
	vfs.FS
	// strictSegments leaves the read errors of the log's segments as they are.
	strictSegments bool
}

func (t tolerant) Open(name string) (vfs.File, error) {
	if name == "format" {
		if text, _ := vfs.ReadFile(t.FS, name); !formatText.Match(text) {
			return nil, vfs.ErrNotExist
		}
	}

	f, err := t.FS.Open(name)
	if err != nil {
		return nil, err
	}
	if t.strictSegments && path.Ext(name) == ".seg" {
		return f, nil
	}
	return tolerantFile{f}, nil
}

type tolerantFile struct{ vfs.File }

func (f tolerantFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if !errors.Is(err, vfs.ErrIO) {
		return n, err
	}

	for n < len(p) {
		at := off + int64(n)
		sector := p[n:min(len(p), n+sectorBytes-int(at%sectorBytes))]
		got, err := f.File.ReadAt(sector, at)
		if errors.Is(err, vfs.ErrIO) {
			clear(sector)
		} else if err != nil {
			return n + got, err
		}
		n += len(sector)
	}
	return n, nil
}
