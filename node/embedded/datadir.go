package embedded

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"weir/node/host/sysinfo"
)

// dataDirName is the server's own directory below the one that the operator names.
const dataDirName = "jetstream"

// dataDirIn returns the absolute path of the data for a store_dir.
func dataDirIn(base string) string {
	if absolute, err := filepath.Abs(base); err == nil {
		base = absolute
	}
	if filepath.Base(base) == dataDirName {
		return base
	}
	return filepath.Join(base, dataDirName)
}

// claimDataDir chooses the data directory of a server with JetStream and without a store_dir. The claim lasts until release is called.
func (s *settings) claimDataDir(o *Options) (release func(), err error) {
	if !s.JetStream.Enabled || s.JetStream.StoreDir != "" {
		return func() {}, s.checkStoreDirLasts()
	}
	if o.Temporary {
		return s.makeTemporaryDataDir()
	}
	store, err := findDefaultStore(o, &s.Config)
	if err != nil {
		return nil, err
	}
	base, release, err := store.claim()
	if err != nil {
		return nil, err
	}
	s.useStoreDir(base)
	s.notice(store.notices(base)...)
	return release, nil
}

// previewDataDir is claimDataDir for a check, which writes nothing. It takes the directory that a server gets if no other server runs,
// and returns the error that would refuse the start. A temporary server is left without a directory.
func (s *settings) previewDataDir(o *Options) error {
	if !s.JetStream.Enabled || s.JetStream.StoreDir != "" || o.Temporary {
		return s.checkStoreDirLasts()
	}
	store, err := findDefaultStore(o, &s.Config)
	if err != nil {
		return err
	}
	base := store.first()
	s.useStoreDir(base)
	return store.checkNothingLeftBehind(base)
}

// checkStoreDirLasts refuses a store_dir that systemd deletes.
func (s *settings) checkStoreDirLasts() error {
	if dir := s.JetStream.StoreDir; s.JetStream.Enabled && dir != "" && sysinfo.DeletedAtStop(dataDirIn(dir)) {
		return fmt.Errorf("systemd deletes the store directory %s whenever the service stops; set store_dir to /var/lib/weir", dir)
	}
	return nil
}

// checkTemporary refuses Options.Temporary beside a store directory, because only one of them can say whether the streams are wanted.
func (s *settings) checkTemporary(o *Options) error {
	if o.Temporary && s.JetStream.StoreDir != "" {
		return errors.New("both Options.Temporary and a store directory are given; use one of them")
	}
	return nil
}

// makeTemporaryDataDir gives the server a new directory, which remove deletes.
func (s *settings) makeTemporaryDataDir() (remove func(), err error) {
	base, err := os.MkdirTemp("", "weir-embedded-")
	if err != nil {
		return nil, fmt.Errorf("could not create storage directory - %w", err)
	}
	s.useStoreDir(base)
	s.notice("Options.Temporary is set: all streams are deleted when the server shuts down")
	return func() { _ = os.RemoveAll(base) }, nil // what remains is in the temporary directory
}
