package natsstore

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"

	"weir/model/jsapi"
)

// Location names a stream in a data directory, which is STORE_DIR/jetstream.
type Location struct{ Account, Stream string }

// Dir returns the stream's directory.
func (l Location) Dir() string { return path.Join(l.Account, "streams", l.Stream) }

// List returns the streams of a data directory in order, without those that were being deleted.
func List(fsys fs.FS) ([]Location, error) { return listStreams(fsys, configured) }

// ListUnconfigured returns the directories of streams that lack their configuration. They were being deleted, or are damaged.
func ListUnconfigured(fsys fs.FS) ([]Location, error) { return listStreams(fsys, unconfigured) }

func listStreams(fsys fs.FS, in func(fs.FS, string) ([]string, error)) ([]Location, error) {
	accounts, err := accountsWith(fsys, "streams")
	if err != nil {
		return nil, err
	}

	var streams []Location
	for _, account := range accounts {
		names, err := in(fsys, path.Join(account, "streams"))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			streams = append(streams, Location{account, name})
		}
	}
	return streams, nil
}

// Clustered reports whether a data directory is that of a member of a cluster. Its streams can then lack acknowledged messages.
func Clustered(fsys fs.FS) (bool, error) {
	accounts, err := accountsWith(fsys, "_js_")
	return len(accounts) > 0, err
}

// Open scans a stream of a data directory. keys are the key and prev_key of nats-server's configuration. It fails with ErrKey or
// archive.ErrMalformed if the stream's configuration cannot be read; other damage is in Stream.Damage.
func Open(fsys fs.FS, at Location, keys ...string) (*Stream, error) {
	names, err := streamFiles(fsys, at.Dir())
	if err != nil {
		return nil, err
	}
	batches, err := configured(fsys, path.Join(at.Dir(), batchesDir))
	if err != nil {
		return nil, err
	}

	scan := newScan(func() files { return &directory{fsys: fsys, at: at, keys: keys, names: names} }, math.MaxInt64)
	scan.dir = at.Dir()
	scan.hasBatches = len(batches) > 0
	stream, err := scan.all()
	if err != nil {
		return nil, err
	}

	lost, err := unconfigured(fsys, path.Join(at.Dir(), consumersDir))
	if err != nil {
		return nil, err
	}
	for _, name := range lost {
		scan.doubt("consumer %q has no %s, and is left out", name, configFile)
	}
	if len(stream.blocks) == 0 {
		scan.doubt("it has no block in %s, and counts as empty", blocksDir)
	}

	// A damaged consumer may have owed any message.
	if stream.Config.Retention == jsapi.InterestRetention && stream.Err() == nil {
		if err := stream.dropAcknowledged(); err != nil {
			return nil, err
		}
	}
	return stream, nil
}

// accountsWith returns the directories at the top that have an entry of the given name.
func accountsWith(fsys fs.FS, child string) ([]string, error) { return dirsWith(fsys, ".", child) }

// configured returns the streams or consumers in dir. To delete one, nats-server first hides it or removes its configuration.
func configured(fsys fs.FS, dir string) ([]string, error) {
	names, err := dirsWith(fsys, dir, configFile)
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, ".") }), err
}

// unconfigured returns the other directories in dir that are not hidden.
func unconfigured(fsys fs.FS, dir string) (names []string, err error) {
	whole, err := configured(fsys, dir)
	if err != nil {
		return nil, err
	}

	entries, err := readDir(fsys, dir)
	for _, entry := range entries {
		_, isWhole := slices.BinarySearch(whole, entry.Name())
		if !isWhole && !entry.Type().IsRegular() && !strings.HasPrefix(entry.Name(), ".") {
			names = append(names, entry.Name())
		}
	}
	return names, err
}

func dirsWith(fsys fs.FS, dir, child string) (names []string, err error) {
	entries, err := readDir(fsys, dir)
	if err != nil {
		return nil, err
	}

	for _, entry := range entries {
		// lost+found is at the top of a volume, and only root may read it.
		if entry.Type().IsRegular() || dir == "." && entry.Name() == "lost+found" {
			continue
		}
		children, err := readDir(fsys, path.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		if has(children, child) {
			names = append(names, entry.Name())
		}
	}
	return names, nil
}

// readDir takes a missing directory as empty.
func readDir(fsys fs.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}

func has(sorted []fs.DirEntry, name string) bool {
	_, found := slices.BinarySearchFunc(sorted, name, func(e fs.DirEntry, name string) int { return strings.Compare(e.Name(), name) })
	return found
}

// streamFiles returns the names that a scan needs of a stream's directory. Not all of them need exist.
func streamFiles(fsys fs.FS, dir string) ([]string, error) {
	blocks, err := blockFiles(fsys, dir)
	if err != nil {
		return nil, err
	}
	consumers, err := configured(fsys, path.Join(dir, consumersDir))
	if err != nil {
		return nil, err
	}

	names := append([]string{configFile, sourcesFile}, blocks...)
	for _, name := range consumers {
		names = append(names, path.Join(consumersDir, name, configFile), path.Join(consumersDir, name, progressFile))
	}
	return names, nil
}

// blockFiles returns the names of the blocks and indexes of a stream. A purge moves the key of a new block to purgedDir, then the block,
// and then replaces blocksDir with that directory. It counts from the second step.
func blockFiles(fsys fs.FS, dir string) (names []string, err error) {
	moved, err := readDir(fsys, path.Join(dir, purgedDir))
	if err != nil {
		return nil, err
	}

	from, entries := purgedDir, moved
	if len(numbers(moved, ".blk")) == 0 {
		from = blocksDir
		if entries, err = readDir(fsys, path.Join(dir, from)); err != nil {
			return nil, err
		}
	}

	for _, n := range numbers(entries, ".idx") {
		names = append(names, fmt.Sprintf("%s/%d.idx", from, n))
	}
	for _, n := range numbers(entries, ".blk") {
		if from == purgedDir || !has(moved, fmt.Sprintf("%d.key", n)) {
			names = append(names, fmt.Sprintf("%s/%d.blk", from, n))
		}
	}
	return append(names, path.Join(from, indexFile)), nil
}

func numbers(entries []fs.DirEntry, extension string) (found []uint64) {
	for _, entry := range entries {
		if n, ok := numbered(entry.Name(), extension); ok {
			found = append(found, n)
		}
	}
	slices.Sort(found)
	return found
}

// directory implements files for a stream in a data directory.
type directory struct {
	fsys  fs.FS
	at    Location
	keys  []string
	names []string // still to come
	name  string
	key   *fileKey // of the stream or consumer whose configuration was read last
	block []byte   // reused for each block
}

func (d *directory) next() (string, error) {
	if len(d.names) == 0 {
		return "", io.EOF
	}
	d.name, d.names = d.names[0], d.names[1:]
	return d.name, nil
}

func (d *directory) read() ([]byte, error) {
	dir, base := path.Split(d.name)
	if base == configFile {
		return d.readConfig(dir)
	}

	data, err := d.load(d.name)
	if err != nil || len(data) == 0 {
		return data, err
	}
	switch base {
	case sourcesFile:
		return data, nil
	case progressFile:
		return d.key.unseal(data)
	case indexFile:
		return d.openIndex(data)
	}

	number, extension, _ := strings.Cut(base, ".")
	key, err := d.loadKey(dir+number+".key", ":"+number)
	switch {
	case err != nil, key == nil:
		return data, err
	case extension == "idx":
		return key.unsealWith(key.nonce, data)
	}
	key.decryptBlock(data)
	return data, nil
}

const errChecksum = malformed("its checksum is wrong")

func (d *directory) openIndex(data []byte) ([]byte, error) {
	end := len(data) - sumBytes
	if end < 0 || !bytes.Equal(checksum(d.at.Stream, data[:end]), data[end:]) {
		return nil, errChecksum
	}
	return d.key.unseal(data[:end])
}

// readConfig reads the configuration of the stream, or of the consumer in dir, and keeps its key.
func (d *directory) readConfig(dir string) ([]byte, error) {
	sumName, context := d.at.Stream, ""
	if dir != "" {
		sumName += "/" + path.Base(dir)
		context = "." + path.Base(dir)
	}
	sum, err := d.load(dir + sumFile)
	if err != nil {
		return nil, err
	}

	// An update writes new files beside the old ones, and takes effect with the checksum.
	for _, suffix := range []string{"", ".new"} {
		data, err := d.load(dir + configFile + suffix)
		if err != nil {
			return nil, err
		}
		if hex.EncodeToString(checksum(sumName, data)) == string(sum) {
			return d.unsealConfig(dir, context, data)
		}
	}
	return nil, malformed("it does not match the checksum in " + sumFile)
}

func (d *directory) unsealConfig(dir, context string, data []byte) (plain []byte, err error) {
	if d.key, err = d.loadKey(dir+keyFile+".new", context); err == nil && d.key != nil {
		if plain, err := d.key.unseal(slices.Clone(data)); err == nil {
			return plain, nil
		}
	}

	if d.key, err = d.loadKey(dir+keyFile, context); err != nil {
		return nil, err
	}
	return d.key.unseal(data)
}

// loadKey returns nil if there is no such key file.
func (d *directory) loadKey(name, context string) (*fileKey, error) {
	file, err := d.load(name)
	if err != nil || len(file) == 0 {
		return nil, err
	}
	return openKey(file, d.at.Account+d.at.Stream+context, d.keys)
}

// load returns a file as it is stored. A missing one is empty.
func (d *directory) load(name string) ([]byte, error) {
	f, err := d.fsys.Open(path.Join(d.at.Dir(), name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if path.Base(name) == progressFile && info.Size() == 0 {
		return []byte{}, nil // unlike a missing file
	}
	if path.Ext(name) != ".blk" {
		return readSized(nil, f, info.Size(), fileBytesMax)
	}
	d.block, err = readSized(d.block, f, info.Size(), blockBytesMax)
	return d.block, err
}

// readSized reads size bytes, into buffer if they fit.
func readSized(buffer []byte, r io.Reader, size, limit int64) ([]byte, error) {
	if size > limit {
		return nil, malformed(fmt.Sprintf("it has %d bytes, and the maximum is %d", size, limit))
	}
	buffer = slices.Grow(buffer[:0], int(size))[:size]
	_, err := io.ReadFull(r, buffer)
	return buffer, err
}
