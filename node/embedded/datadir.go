package embedded

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"weir/disk/osfs"
	"weir/disk/vfs"
	"weir/node/adopt"
	"weir/node/storage"
)

// dataDirName is the server's own directory below the one that the operator names.
const dataDirName = "jetstream"

// temporaryBase is the store_dir of a server whose operator has named none.
func temporaryBase() string { return filepath.Join(os.TempDir(), "nats") }

// defaultStoreDir returns the store_dir that the environment has for a server without one, or "". The systemd unit sets it, because its
// temporary directory ends with each stop.
func defaultStoreDir() string {
	// An operator may have made the temporary directory last. The data in it stays in use.
	for _, dir := range []string{dataDirIn(""), filepath.Join(temporaryBase(), adopt.OutsideDir)} {
		if entries, _ := os.ReadDir(dir); len(entries) > 0 {
			return ""
		}
	}
	return os.Getenv("WEIR_DEFAULT_STORE_DIR")
}

// dataDirIn returns the absolute path of the data for a store_dir, which may be "".
func dataDirIn(base string) string {
	if base == "" {
		base = temporaryBase()
	}
	if absolute, err := filepath.Abs(base); err == nil {
		base = absolute
	}
	if filepath.Base(base) == dataDirName {
		return base
	}
	return filepath.Join(base, dataDirName)
}

// claimDataDir chooses the data directory of a server with JetStream and without a store_dir, so that several of them can run on one machine.
// The first takes the usual temporary directory, the others one that is named after their port. The claim lasts until release is called.
func (s *settings) claimDataDir() (release func(), err error) {
	if !s.JetStream.Enabled || s.JetStream.StoreDir != "" {
		return func() {}, nil
	}
	if s.private {
		return s.makeTemporaryDataDir()
	}
	own := filepath.Join(temporaryBase(), "port-"+strconv.Itoa(s.Port))
	if s.Port < 0 {
		own = filepath.Join(temporaryBase(), "port-any")
	}
	address := net.JoinHostPort(s.Host, strconv.Itoa(s.Port))
	candidates := []string{temporaryBase(), own}
	if _, err := os.Stat(filepath.Join(dataDirIn(own), storage.IdentityFile)); err == nil && s.Port > 0 {
		candidates = candidates[1:] // it has been here before, whether or not the usual directory is free now
	}
	for i := 0; ; i++ {
		if i == len(candidates) { // servers on different addresses may have the same port
			candidates = append(candidates, fmt.Sprintf("%s-%d", own, i))
		}
		release, err := claimBase(candidates[i])
		addressFile := filepath.Join(candidates[i], "weir.address")
		if errors.Is(err, vfs.ErrLocked) {
			// A restart that overtakes the shutdown before it must not leave its data behind for an empty directory.
			if holder, _ := os.ReadFile(addressFile); s.Port > 0 && string(holder) == address {
				return nil, fmt.Errorf("another server on %s is still running: %w", address, err)
			}
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("could not create storage directory - %w", err)
		}
		_ = os.WriteFile(addressFile, []byte(address), 0o600) // a server has to start on a full disk
		s.useStoreDir(candidates[i])
		if candidates[i] != temporaryBase() {
			s.notice(fmt.Sprintf("No store_dir is set and %s is left to another server: this one uses %s", dataDirIn(""), s.dataDir))
		}
		return release, nil
	}
}

// makeTemporaryDataDir gives the server a new directory, which remove deletes.
func (s *settings) makeTemporaryDataDir() (remove func(), err error) {
	base, err := os.MkdirTemp("", "weir-embedded-")
	if err != nil {
		return nil, fmt.Errorf("could not create storage directory - %w", err)
	}
	s.useStoreDir(base)
	s.notice("No StoreDir is set: all streams are deleted when the server shuts down")
	return func() { _ = os.RemoveAll(base) }, nil // what remains is in the temporary directory
}

// claimBase locks a store_dir. The storage locks the data directory in it only later, and two servers may start at once.
func claimBase(base string) (release func(), err error) {
	disk, err := osfs.New(base)
	if err != nil {
		return nil, err
	}
	// Any other failure than a held lock is for the storage to report. Only the data directory has to be writable: it may be a volume.
	release = func() {}
	claim, err := disk.Lock("weir.lock")
	if errors.Is(err, vfs.ErrLocked) {
		return nil, err
	}
	if err == nil {
		release = func() { _ = claim.Close() } // the lock ends with the process anyway
	}

	// A server that names this directory makes no claim, but holds the lock of the storage.
	const storageLock = dataDirName + "/" + storage.LockFile
	if _, err := os.Stat(filepath.Join(base, storageLock)); err != nil {
		return release, nil // locking would create the file, which nats-server would take for an account
	}
	probe, err := disk.Lock(storageLock)
	if errors.Is(err, vfs.ErrLocked) {
		release()
		return nil, err
	}
	if err == nil {
		_ = probe.Close() // nothing was written
	}
	return release, nil
}
