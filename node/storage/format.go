package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"weir/disk/vfs"
)

const formatFile = "format"

// The contents of formatFile. A server refuses a directory whose text it does not know, so every change that older servers would misread
// needs a new one.
const (
	// Formats 1 to 4 are upgraded when the directory is opened. Format 2 adds drafts and log entries of type EntryReference, format 3
	// the command TickToFailure and a count to ticks, and format 4 gradual updates of consumers.
	format1          = "weir data 1\n"
	format2          = "weir data 2\n"
	format2Encrypted = "weir data 2, encrypted\n"
	format3          = "weir data 3\n"
	format3Encrypted = "weir data 3, encrypted\n"
	format4          = "weir data 4\n"
	format4Encrypted = "weir data 4, encrypted\n"
	// formatPlain adds checkpoints of streams with section.VersionDigest, and a limit on expiry to ticks.
	formatPlain = "weir data 5\n"
	// formatEncrypted is formatPlain in the files of package cryptfs.
	formatEncrypted = "weir data 5, encrypted\n"
)

// plainFormats are the known formats of a directory that is not encrypted.
var plainFormats = []string{format1, format2, format3, format4, formatPlain}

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
	case slices.Contains(plainFormats, text), isEncrypted(text):
		return text, nil
	case slices.ContainsFunc(plainFormats, func(format string) bool { return strings.HasPrefix(format, text) }):
		return "", nil
	case strings.Trim(text, "\x00") == "":
		// A power loss may keep the size of a new file without its content. The log is made only after the file is durable.
		if _, err := fsys.List(path.Join(dir, logDir)); errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
	}
	return "", fmt.Errorf("%w: %q, this server writes %q; use the version of Weir that last ran on it", ErrVersion, data, formatPlain)
}

// isEncrypted reports whether a format is a known one of an encrypted directory.
func isEncrypted(format string) bool {
	return format == format2Encrypted || format == format3Encrypted || format == format4Encrypted || format == formatEncrypted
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
