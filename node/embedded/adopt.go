package embedded

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"weir/disk/osfs"
	"weir/disk/vfs"
	"weir/node/adopt"
	"weir/node/config"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host"
	"weir/node/storage"
	"weir/transport/tcp"
)

// useStoreDir sets the directories that follow from a store_dir.
func (s *settings) useStoreDir(base string) {
	s.rootDir = dataDirIn(base)
	s.dataDir = s.rootDir
	if _, err := os.Stat(s.outsideDir()); err == nil {
		s.dataDir = s.outsideDir()
	} else if adopt.Adopted(os.DirFS(s.rootDir)) {
		s.dataDir = s.insideDir()
	}
}

// planAdoption decides about the files of nats-server in the store directory. It returns those that have to be adopted before the server
// starts, or nil, and adds notices. They come with an error if only the configuration is in the way. With dryRun it writes nothing.
func (s *settings) planAdoption(dryRun bool) (*adopt.Source, error) {
	if !s.JetStream.Enabled {
		return nil, nil
	}
	if s.dataDir != s.rootDir {
		if err := cmp.Or(s.checkOneDataDir(), s.checkNotEmptied()); err != nil {
			return nil, err
		}
		return nil, s.compareWithAdopted(dryRun)
	}

	wanted := s.JetStream.Adopt || s.JetStream.AdoptDamaged
	identity := filepath.Join(s.rootDir, storage.IdentityFile)
	info, err := os.Stat(identity)
	inUse := err == nil && !info.IsDir()

	source, err := adopt.Find(os.DirFS(s.rootDir))
	switch {
	case inUse && source == nil:
		return nil, nil // whatever else lies there, readable or not
	case err != nil && wanted:
		return nil, fmt.Errorf("%s: %w", s.rootDir, err)
	case err != nil:
		s.notice(s.rootDir + ": " + err.Error())
		return nil, nil
	case source == nil && wanted:
		s.notice("There is nothing to adopt: " + s.rootDir + " holds no streams of nats-server")
		return nil, nil
	case source == nil:
		return nil, nil
	}

	dir := filepath.Join(s.rootDir, source.Dir)
	if inUse {
		conflict := fmt.Errorf("%s holds streams of nats-server, which are not served because Weir has data of its own there: add them with "+
			`"weir import", or give up Weir's data by deleting %s and start with --adopt`, dir, identity)
		if wanted {
			return nil, conflict
		}
		s.notice(conflict.Error())
		return nil, nil
	}

	switch err := source.Check(); {
	case err != nil:
		return nil, fmt.Errorf("%s holds streams of nats-server: %w", dir, err)
	case !wanted:
		return nil, fmt.Errorf("%s: %w", dir, storage.ErrForeign)
	case s.Cluster.Port != 0:
		return source, fmt.Errorf("%s is adopted only by a single server: start once without the cluster block, and add it afterwards", dir)
	}

	if _, err := os.Stat(filepath.Join(s.rootDir, "wal")); err == nil && !slices.Contains(source.Accounts(), "wal") {
		s.notice(s.rootDir + ` also holds data of an earlier Weir in "groups" and "wal", which has lost its identity and is not used`)
	}
	return source, nil
}

// checkNotEmptied refuses an adopt.DataDir that was emptied, created by hand or mounted. It would pass for a complete adoption of nothing.
func (s *settings) checkNotEmptied() error {
	entries, err := os.ReadDir(s.dataDir)
	if err != nil || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
		return nil // the storage reports what it cannot read
	}
	if source, _ := adopt.Find(os.DirFS(s.rootDir)); source == nil || len(source.Streams) == 0 {
		return nil
	}
	return fmt.Errorf("%s is empty, and %s holds streams of nats-server: remove the empty directory and start with --adopt, "+
		"or move those streams elsewhere to start without them", s.dataDir, s.rootDir)
}

// noticeAdoption adds notices about what a start would do. A configuration is often checked while nats-server still runs, and is valid then.
func (s *settings) noticeAdoption() {
	var refusals []error
	source, err := s.planAdoption(true)
	if err != nil {
		refusals = append(refusals, err)
	}
	if source != nil {
		refusals = append(refusals, s.rehearseAdoption(source)...)
	}

	for _, err := range refusals {
		s.notice("a start would be refused: " + err.Error())
	}
	if source != nil && len(refusals) == 0 {
		s.notice(fmt.Sprintf("a start would adopt %d streams of nats-server in %s", len(source.Streams), filepath.Join(s.rootDir, source.Dir)))
	}
}

func (s *settings) rehearseAdoption(source *adopt.Source) []error {
	disk, err := osfs.Existing(s.rootDir)
	if err != nil {
		return []error{err}
	}
	self, err := newIdentity()
	if err != nil {
		return []error{err}
	}
	config, err := nodeConfig(s, self)
	if err != nil {
		return []error{err}
	}

	_, _ = rand.Read(config.Storage.Seed[:]) // never fails
	return adopt.Rehearse(source, &adopt.Options{
		Root: os.DirFS(s.rootDir), Disk: disk, Node: config, Damaged: s.JetStream.AdoptDamaged, Now: time.Now().UnixNano(),
		Log: func(line event.LogLine) { s.notice(line.Text) }, Progress: func(_, _ int64) error { return nil },
	})
}

// compareWithAdopted refuses a start if clients have used nats-server since the adoption: either history lacks acknowledged writes.
func (s *settings) compareWithAdopted(dryRun bool) (err error) {
	var disk vfs.FS
	if !dryRun {
		if disk, err = osfs.Existing(s.dataDir); err != nil {
			return err
		}
	}
	changes, err := adopt.Compare(os.DirFS(s.rootDir), os.DirFS(s.dataDir), disk, s.JetStream.Key, s.JetStream.PreviousKey)
	if err != nil { // Weir's own data does not depend on it
		s.notice(fmt.Sprintf("Comparing the files of nats-server in %s with what was adopted: %v", s.rootDir, err))
	}

	choice := fmt.Sprintf("To go on with the data of nats-server, move %s elsewhere and start with --adopt. To go on with Weir's, delete %s",
		s.dataDir, filepath.Join(s.dataDir, adopt.RecordFile))
	if len(changes.Writes) > 0 {
		return fmt.Errorf("nats-server has written to %s since Weir adopted it: %s. %s", s.rootDir, firstFew(changes.Writes), choice)
	}
	if len(changes.Doubts) > 0 {
		s.notice(fmt.Sprintf("The files of nats-server have changed since the adoption, perhaps only by expiry, and Weir serves its own: %s. %s",
			firstFew(changes.Doubts), choice))
	}
	return nil
}

func firstFew(lines []string) string {
	const shown = 5
	if len(lines) <= shown {
		return strings.Join(lines, "; ")
	}
	return fmt.Sprintf("%s; and %d more", strings.Join(lines[:shown], "; "), len(lines)-shown)
}

// adoptionProgressEvery is the time between two lines about a running adoption.
const adoptionProgressEvery = 2 * time.Second

// adopt converts the streams of nats-server for a host with these options, which has not opened any port yet.
func (p *process) adopt(ctx context.Context, source *adopt.Source, options *host.Options) error {
	// nats-server holds no lock on its files, but with the same configuration it holds the port.
	if !options.DontListen {
		probe, err := net.Listen("tcp", options.Listen)
		if err != nil {
			return fmt.Errorf("open the port for clients: %w; nats-server has to be stopped before its streams are adopted", err)
		}
		_ = probe.Close() // it has accepted nobody
	}

	root, err := osfs.Existing(p.rootDir)
	if err != nil {
		return err
	}
	dir := filepath.Join(p.rootDir, source.Dir)
	p.log.Info(fmt.Sprintf("Adopting %d streams of nats-server in %s", len(source.Streams), dir))
	begin := time.Now()
	told := begin
	o := &adopt.Options{Root: os.DirFS(p.rootDir), Disk: root, Node: options.Node, Damaged: p.JetStream.AdoptDamaged, Now: begin.UnixNano()}
	_, _ = rand.Read(o.Node.Storage.Seed[:]) // never fails
	o.Node.Storage.FilesOpenMax = tcp.DescriptorReserve()
	oldFiles := "and needed only to go back"
	o.Log = func(line event.LogLine) {
		if line.Level == event.Info {
			p.log.Info(line.Text)
		} else {
			p.log.Warn(line.Text)
			oldFiles = "so keep them until you have looked into the warnings above"
		}
	}
	o.Progress = func(done, total int64) error {
		if time.Since(told) >= adoptionProgressEvery {
			told = time.Now()
			p.log.Info(fmt.Sprintf("Adopting: %d%% after %v", 100*done/max(total, 1), time.Since(begin).Round(time.Second)))
		}
		return ctx.Err()
	}

	if err := adopt.Run(source, o); err != nil {
		return fmt.Errorf("adopt %s: %w", dir, cmp.Or(ctx.Err(), err))
	}
	if err := p.moveToTarget(); err != nil {
		return fmt.Errorf("move the adopted data to %s: %w", p.dataDir, err)
	}
	p.log.Info(fmt.Sprintf("Adopted in %v. Weir's data is in %s; the files of nats-server are unchanged, %s",
		time.Since(begin).Round(time.Millisecond), p.dataDir, oldFiles))
	p.warnUnserved(source, options.Node.Engine.Accounts)
	return nil
}

// warnUnserved names the adopted accounts that have no JetStream in this configuration.
func (p *process) warnUnserved(source *adopt.Source, accounts []engine.Account) {
	for _, name := range source.Accounts() {
		implicit := len(accounts) == 0 && name == config.GlobalAccount
		configured := slices.ContainsFunc(accounts, func(a engine.Account) bool { return a.Name == name && a.JetStream != nil })
		if !implicit && !configured {
			p.log.Warn(fmt.Sprintf("The streams of account %q are adopted, and will be served once that account is known and has JetStream", name))
		}
	}
}
