package embedded

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"weir/disk/osfs"
	"weir/disk/vfs"
	"weir/node/adopt"
	"weir/node/config"
	"weir/node/storage"
)

// defaultStoreVariable names the default store_dir. The images and the systemd unit set it to their volume.
const defaultStoreVariable = "WEIR_DEFAULT_STORE_DIR"

// defaultStore is where `weir serve` keeps its streams if no store_dir is set. Several servers of a machine share it: the first takes the
// directory itself as its store_dir, and the others a subdirectory that is named after their port.
//
//	~/.weir/
//	  jetstream/
//	  port-4223/jetstream/
//
// nats-server and the releases up to 0.12.0 use the temporary directory instead, the latter with the same layout.
type defaultStore struct {
	// dir is an absolute path.
	dir string
	// isVolume says that defaultStoreVariable has named dir. Servers in different containers may then share it.
	isVolume bool
	// host and port are where the server listens for clients.
	host string
	port int
}

// findDefaultStore fails if the server has no default, and so needs a store_dir.
func findDefaultStore(o *Options, c *config.Config) (*defaultStore, error) {
	d := &defaultStore{host: c.Host, port: c.Port}
	withLeftBehind := func(text string) error {
		if dir := d.temporaryDir(); dir != "" {
			text += fmt.Sprintf(" (%s may hold streams from earlier starts)", dir)
		}
		return errors.New(text)
	}

	// Programs would otherwise get each other's streams, and their tests would write into the home directory.
	if len(o.Flags) == 0 {
		const choice = "JetStream needs a directory: set Options.StoreDir or store_dir to keep the streams, or Options.Temporary " +
			"to delete them at the shutdown"
		if o.ConfigFile == "" {
			return nil, errors.New(choice) // such a server has never used the temporary directory of the others
		}
		return nil, withLeftBehind(choice)
	}

	dir := os.Getenv(defaultStoreVariable)
	if d.isVolume = dir != ""; !d.isVolume {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil, withLeftBehind(fmt.Sprintf("JetStream needs a directory, and %v: set store_dir, or pass -sd DIR", err))
		}
		dir = filepath.Join(home, ".weir")
	}
	d.dir = filepath.Dir(dataDirIn(dir))
	return d, nil
}

// portDir is the name of the subdirectory that this server takes if another one has the directory itself.
func (d *defaultStore) portDir() string {
	if d.port < 0 {
		return "port-any"
	}
	return "port-" + strconv.Itoa(d.port)
}

// first returns the store_dir that the server takes if it is free.
func (d *defaultStore) first() string {
	// A server returns to its subdirectory whether or not the directory itself is free now.
	if own := filepath.Join(d.dir, d.portDir()); d.port > 0 && holdsData(own) {
		return own
	}
	return d.dir
}

// claim locks the first store_dir that no other server uses, until release is called.
func (d *defaultStore) claim() (base string, release func(), err error) {
	own := filepath.Join(d.dir, d.portDir())
	candidates := slices.Compact([]string{d.first(), own})
	for i := 0; ; i++ {
		if i == len(candidates) { // servers on different addresses may have the same port
			candidates = append(candidates, fmt.Sprintf("%s-%d", own, i))
		}
		base = candidates[i]
		if err := d.checkNothingLeftBehind(base); err != nil {
			return "", nil, err
		}

		release, err = claimBase(base)
		addressFile := filepath.Join(base, "weir.address")
		if errors.Is(err, vfs.ErrLocked) {
			// A restart that overtakes the shutdown before it must not leave its data behind for an empty directory.
			if holder, _ := os.ReadFile(addressFile); d.maySucceed(string(holder), errors.Is(err, errNamedStore)) {
				return "", nil, fmt.Errorf("another server is still running on %s: %w; wait until it has stopped, or give this server "+
					"a store_dir of its own", base, err)
			}
			continue
		}
		if err != nil {
			return "", nil, fmt.Errorf("could not create storage directory - %w; set store_dir, or pass -sd DIR", err)
		}
		_ = os.WriteFile(addressFile, []byte(d.address()), 0o600) // a server has to start on a full disk
		return base, release, nil
	}
}

func (d *defaultStore) address() string { return net.JoinHostPort(d.host, strconv.Itoa(d.port)) }

// maySucceed reports whether this server may be the successor of the one that uses a directory. holder is the address in the latest claim
// of that directory, and named says that its present user has made no claim.
func (d *defaultStore) maySucceed(holder string, named bool) bool {
	if d.port <= 0 {
		return false
	}
	if !d.isVolume {
		return holder == d.address()
	}
	// A new container has a network of its own, so its host may differ, and it can listen while its predecessor still does.
	return named || strings.HasSuffix(holder, ":"+strconv.Itoa(d.port))
}

// temporaryBase is the default store_dir of nats-server and of the releases up to 0.12.0.
func temporaryBase() string { return filepath.Join(os.TempDir(), "nats") }

// temporaryDir returns the store_dir that this server may have had in the temporary directory, or "" if there is none. An empty one
// counts, because it may be a new volume that was mounted for the streams.
func (d *defaultStore) temporaryDir() string {
	// An operator may have made that directory last, and have named it as the default.
	if strings.HasPrefix(dataDirIn(d.dir), filepath.Dir(dataDirIn(temporaryBase()))+string(filepath.Separator)) {
		return ""
	}
	for _, dir := range []string{filepath.Join(temporaryBase(), d.portDir()), temporaryBase()} {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			return dir
		}
	}
	return ""
}

// checkNothingLeftBehind refuses to begin anew in base while the server's streams, or its volume, may be in the temporary directory.
func (d *defaultStore) checkNothingLeftBehind(base string) error {
	former := d.temporaryDir()
	// The first server of the machine has settled what becomes of the directory itself.
	ofFirstServer := base != d.dir && former == temporaryBase()
	if former == "" || ofFirstServer || holdsData(base) {
		return nil
	}
	// The directory itself belongs to the first server, which would begin anew elsewhere if it found another one there.
	if former != temporaryBase() {
		base = filepath.Join(d.dir, d.portDir())
	}
	// Each step names the directory, so that the earlier server finds the same data if the operator goes back to it.
	return fmt.Errorf("no store_dir is set, and %[1]s exists, where nats-server and earlier releases keep their streams by default. "+
		"To keep these streams, stop their server, move the contents of that directory to one that lasts, such as %[2]s, and set "+
		"store_dir to it (or pass -sd). If %[1]s or a directory in it is a volume, set store_dir to %[1]s instead. To start without "+
		"these streams, set store_dir to %[2]s", former, base)
}

// notices tells the operator where else streams may be than in base, which the server has claimed.
func (d *defaultStore) notices(base string) (lines []string) {
	if base != d.dir {
		lines = append(lines, fmt.Sprintf("No store_dir is set and %s is left to another server: this one uses %s", dataDirIn(d.dir), dataDirIn(base)))
	}
	if former := d.temporaryDir(); former != "" {
		lines = append(lines, fmt.Sprintf("No store_dir is set, and this server does not use %s; to serve the streams there, set store_dir to it", former))
	}
	return lines
}

// holdsData reports whether a store_dir has files of Weir, or files of nats-server that could be adopted.
func holdsData(base string) bool {
	for _, dir := range []string{dataDirIn(base), filepath.Join(base, adopt.OutsideDir)} {
		entries, _ := os.ReadDir(dir) // the storage reports what it cannot read
		// A new volume has the first of these, and a start that has failed may leave the second.
		if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" && e.Name() != storage.LockFile }) {
			return true
		}
	}
	return false
}

// errNamedStore says that the server which uses a directory has it as its store_dir.
var errNamedStore = fmt.Errorf("%w, which names this directory", vfs.ErrLocked)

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
		return nil, errNamedStore
	}
	if err == nil {
		_ = probe.Close() // nothing was written
	}
	return release, nil
}
