package serve

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"weir/cmd/internal/serve/resolver"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/config"
	"weir/node/host"
	"weir/node/host/cluster"
	"weir/transport/tcp"
)

// settings holds the server's configuration, its origin, and the content of the files that it names. Once in effect, settings do not change.
type settings struct {
	config.Config
	file   string
	digest string // of the file's content, as monitoring shows it
	loaded time.Time
	// warnings, of which most are notices, do not prevent a start.
	warnings config.Problems
	// dataDir is where the server keeps its data, as an absolute path.
	dataDir string

	guard     *tcp.Guard // of the connections of clients; nil without TLS
	web       *host.Web  // nil without WebSockets
	leafNodes *host.LeafNodes
	routes    *cluster.Options // nil without a cluster

	trust *auth.TrustConfig // nil without operators
	// accounts are those of trust. learned are the ones among them that came while the server ran and that no file holds.
	accounts, learned resolver.Accounts
	// superseding are the preloaded accounts that are newer than their files.
	superseding []*auth.Account
	// shared holds the exports, imports and mappings in effect.
	shared []exports.Account
}

// load reads the configuration and the files that it names, as far as there is no error. It writes nothing and dials nobody. previous holds
// the settings in effect, or is nil.
func load(f *Flags, previous *settings) (*settings, error) {
	s, err := readOptions(f)
	if err != nil {
		return s, err
	}
	if previous == nil {
		return s, s.loadFiles(&settings{})
	}
	s.dataDir = previous.dataDir
	return s, s.loadFiles(previous)
}

// readOptions reads the configuration file, if any, and applies the flags on top. After an error only the warnings are of use.
func readOptions(f *Flags) (*settings, error) {
	s := &settings{Config: config.Default(), file: f.File, loaded: time.Now()}
	if f.File != "" {
		if err := s.readFile(); err != nil {
			return s, err
		}
	}
	f.Apply(&s.Config)
	s.Complete()
	defaultResolver(&s.Trust)
	if err := s.Check(); err != nil {
		return s, err
	}
	s.warnings = append(s.warnings, s.Notices()...)
	s.dataDir = dataDirIn(s.JetStream.StoreDir)
	return s, nil
}

// loadFiles reads the certificates, operators and accounts, and makes the checks that need them.
func (s *settings) loadFiles(previous *settings) error {
	notices, err := s.loadTrust(previous)
	s.notice(notices...)
	if err != nil {
		return err
	}
	for _, line := range s.share() {
		s.notice("resolver: left out: " + line)
	}
	if s.guard, err = listenerTLS(s.TLS); err != nil {
		return err
	}
	if s.guard != nil {
		s.guard.Optional = s.AllowNonTLS
	}
	if s.web, err = hostWeb(&s.Config); err != nil {
		return fmt.Errorf("websocket: %w", err)
	}
	if err := s.loadLeafNodes(); err != nil {
		return fmt.Errorf("leafnodes: %w", err)
	}
	if s.routes, err = hostCluster(&s.Config); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	return nil
}

func (s *settings) notice(lines ...string) {
	for _, line := range lines {
		s.warnings = append(s.warnings, config.Problem{Text: line, Advice: true})
	}
}

// printWarnings writes warnings to standard error, for want of a log.
func printWarnings(warnings config.Problems) {
	for _, w := range warnings {
		fmt.Fprintf(os.Stderr, "weir: %v\n", w)
	}
}

// checkOnly is the -t flag: it says whether a configuration could be served, and prints its notices. Other warnings count as errors, as in
// nats-server.
func checkOnly(f *Flags) error {
	if f.File == "" {
		return errors.New("must specify [-c, --config] option to check configuration file syntax")
	}
	s, err := load(f, nil)
	printWarnings(s.warnings.Advice())
	if err != nil {
		return err
	}
	if _, err := auth.New(authConfig(s)); err != nil {
		return err
	}
	if wrong := s.warnings.WithoutAdvice(); len(wrong) > 0 {
		return wrong
	}
	fmt.Fprintf(os.Stderr, "weir: configuration file %s is valid (%s)\n", s.file, s.digest)
	return nil
}

// executable is the name under which the process was started.
func executable() string {
	return strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe")
}
