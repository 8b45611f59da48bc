package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"weir/disk/vfs"
)

const formatFile = "format"

// The contents of formatFile. A server refuses a directory whose text it does not know, so every change that older servers would misread
// needs a new one.
const (
	// format1 and format2 are upgraded when the directory is opened. The latter adds drafts and log entries of type EntryReference.
	format1          = "weir data 1\n"
	format2          = "weir data 2\n"
	format2Encrypted = "weir data 2, encrypted\n"
	// formatPlain adds the command TickToFailure, and a count to ticks.
	formatPlain = "weir data 3\n"
	// formatEncrypted is formatPlain in the files of package cryptfs.
	formatEncrypted = "weir data 3, encrypted\n"
)

// ErrVersion is returned for a data directory with a layout that this server does not know.
var ErrVersion = errors.New("unknown version of the data directory")

// readFormat returns one of the known formats, or "" if the first start has not finished writing it.
func readFormat(fsys vfs.FS, dir string) (string, error) {
	name := path.Join(dir, formatFile)
	data, err := vfs.ReadFile(fsys, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read %s: %w", name, err)
	}
	switch text := string(data); {
	case text == format1, text == format2, text == formatPlain, text == format2Encrypted, text == formatEncrypted:
		return text, nil
	case strings.HasPrefix(format1, text), strings.HasPrefix(format2, text), strings.HasPrefix(formatPlain, text):
		return "", nil
	}
	return "", fmt.Errorf("%w: %q, this server writes %q; use the version of Weir that last ran on it", ErrVersion, data, formatPlain)
}

// openFormat checks the format and the encryption key, and brings the directory to the format that the options ask for.
func (s *Storage) openFormat() error {
	format, err := readFormat(s.fs, s.dir)
	if err != nil {
		return err
	}
	keys, err := s.options.Encryption.readKeys(s.fs, s.dir, format)
	switch {
	case err != nil:
		return err
	case s.options.Encryption.Key != "":
		return s.startEncryption(keys)
	case format != formatPlain:
		// Writing in place works on a full disk, and is atomic for an upgrade, which changes a single byte.
		return s.writeDurably(path.Join(s.dir, formatFile), []byte(formatPlain))
	}
	return nil
}
