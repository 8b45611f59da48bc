package serve

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/conf"

	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/config"
	"weir/transport/tcp"
)

// settings holds the server's configuration and its origin.
type settings struct {
	config.Config
	file   string
	digest string // of the file's content, as monitoring shows it
	loaded time.Time
	guard  *tcp.Guard        // of the connections of clients; nil without TLS
	web    *tcp.Guard        // of WebSockets
	leafs  *tcp.Guard        // of leaf nodes
	trust  *auth.TrustConfig // nil without operators
	// kept are the JWTs of accounts that were found while the server ran and that no file holds.
	kept []string
	// shared holds the exports, imports and mappings in effect.
	shared []exports.Account
}

// load reads the configuration file, if any, and applies the flags on top. Warnings do not prevent a start. kept carries over settings.kept
// from the previous load.
func load(f *Flags, kept []string) (settings, config.Problems, error) {
	s := settings{Config: config.Default(), file: f.File, loaded: time.Now(), kept: kept}
	var warnings config.Problems
	if f.File != "" {
		if err := checkIncludes(f.File, nil); err != nil {
			return s, nil, err
		}
		tree, digest, err := conf.ParseFileWithChecksDigest(f.File)
		if err != nil {
			return s, nil, err
		}
		if warnings, err = s.Apply(tree); err != nil {
			return s, warnings, err
		}
		if len(tree) == 0 {
			warnings = append(warnings, config.Problem{Text: f.File + ": config has no values or is empty"})
		}
		s.digest = digest
	}
	f.Apply(&s.Config)
	s.Complete()
	defaultResolver(&s.Trust)
	if err := s.Check(); err != nil {
		return s, warnings, err
	}
	var unusable []string
	var err error
	if s.Trust.URL != "" && s.JetStream.Enabled {
		// The accounts of streams have to be known before the first user connects, also when the web server is away.
		dir, _ := storeDir(&s.JetStream)
		s.Trust.Dir = filepath.Join(dir, "accounts")
	}
	if s.trust, unusable, err = loadTrust(&s.Config, kept); err != nil {
		return s, warnings, err
	}
	for _, line := range s.share() {
		warnings = append(warnings, config.Problem{Text: "resolver: left out: " + line, Advice: true})
	}
	for _, line := range unusable {
		warnings = append(warnings, config.Problem{Text: line})
	}
	if s.guard, err = listenerTLS(s.TLS); err != nil {
		return s, warnings, err
	}
	if s.guard != nil {
		s.guard.Optional = s.AllowNonTLS
	}
	if s.web, err = listenerTLS(s.WebSocket.TLS); err != nil {
		return s, warnings, fmt.Errorf("websocket: %w", err)
	}
	if s.web != nil {
		s.web.First = true
	}
	if s.leafs, err = listenerTLS(s.LeafNodes.TLS); err != nil {
		return s, warnings, fmt.Errorf("leafnodes: %w", err)
	}
	return s, warnings, nil
}

// checkOnly is the -t flag: it says whether a configuration could be served, and counts warnings as errors unless they are advice.
func checkOnly(f *Flags) error {
	if f.File == "" {
		return errors.New("must specify [-c, --config] option to check configuration file syntax")
	}
	s, warnings, err := load(f, nil)
	if err != nil {
		return err
	}
	if _, err := auth.New(authConfig(&s)); err != nil {
		return err
	}
	if wrong := warnings.WithoutAdvice(); len(wrong) > 0 {
		return wrong
	}
	fmt.Fprintf(os.Stderr, "weir: configuration file %s is valid (%s)\n", s.file, s.digest)
	return nil
}

// dataDir is the server's own directory below the one that the operator names.
const dataDir = "jetstream"

// storeDir is where the server keeps its data, as an absolute path. temporary says that the operator named no directory.
func storeDir(j *config.JetStream) (dir string, temporary bool) {
	base := j.StoreDir
	if base == "" {
		base, temporary = filepath.Join(os.TempDir(), "nats"), true
	}
	if absolute, err := filepath.Abs(base); err == nil {
		base = absolute
	}
	if filepath.Base(base) == dataDir {
		return base, temporary
	}
	return filepath.Join(base, dataDir), temporary
}

// executable is the name under which the process was started.
func executable() string {
	return strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe")
}
