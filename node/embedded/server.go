// Package embedded runs a Weir server inside a Go program. It is the server of `weir serve`, with the same configuration, data directory
// and promises.
//
// A server installs no signal handler, changes no setting of the runtime, and never exits the process. Several may run in one program.
// docs/embedding.md says what else follows from sharing a process.
//
// # Replacing an embedded nats-server
//
//   - [Start] replaces NewServer, Start and ReadyForConnections. Its context sets the deadline.
//   - [Options] has fields for the common options. The others, such as MaxPayload, Users, Cluster and MQTT, go into Options.Config. NoSigs,
//     NoLog and SyncAlways are not needed, because they describe the defaults.
//   - Options.ConfigFile, Options.Flags and Options.Logger replace ProcessConfigFile, ConfigureOptions and SetLogger.
//   - [Server.LameDuck] and then [Server.Wait] replace LameDuckShutdown. Wait also replaces WaitForShutdown.
//   - [Server.Health] replaces Healthz, and [Server.MonitorHandler] replaces Varz, Jsz and HTTPHandler.
//   - Methods such as [Server.MonitorURL] and [Server.ClusterURL] replace MonitorAddr, ClusterAddr and PortsInfo.
//   - ReloadOptions, RegisterAccount and CustomClientAuthentication have no counterpart. Rewrite the configuration file and call
//     [Server.Reload], or use an authorization callout.
package embedded

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"

	"weir/node/config"
	"weir/node/embedded/translate"
	"weir/node/host/logqueue"
)

// Options configures a server. By default it has JetStream, and listens on a free port of the loopback interface. JetStream needs
// StoreDir, Temporary, or a store_dir in the configuration. Only a server with Flags has the default store directory of `weir serve`.
//
// With ConfigFile or Flags the defaults are those of `weir serve` instead: port 4222, which serves other machines only with a login or a
// Host, and no JetStream. Flags override the configuration, and the other fields override both unless they are zero.
type Options struct {
	// StoreDir enables JetStream and keeps its data in the subdirectory "jetstream", from one start to the next.
	StoreDir string
	// Temporary keeps the data of JetStream in a new directory, which is deleted when the server shuts down. That suits tests. It excludes
	// StoreDir and store_dir.
	Temporary bool
	// ServerName names the server to clients and in its cluster.
	ServerName string
	// Host is the address to listen on for clients.
	Host string
	// Port is the port for clients; -1 takes any free one.
	Port int
	// DontListen opens no port for clients, which then connect through Server.InProcessConn.
	DontListen bool
	// TLSConfig protects the port for clients, and monitoring with https_port. It takes the place of the files in a tls block. Use its
	// GetCertificate to renew certificates.
	TLSConfig *tls.Config
	// Config is text in the format of a configuration file, for all options without a field here. It excludes ConfigFile.
	Config string
	// ConfigFile is the path of a configuration file, which Server.Reload reads again.
	ConfigFile string
	// Flags is a command line of `weir serve`. The flags that do not configure a server, such as -t and --signal, have no effect.
	Flags []string
	// Logger receives the log; nil discards it. Its level decides what is logged, and the configuration's options for the log have no
	// effect. The protocol is traced at levels below slog.LevelDebug. The handler is called from a goroutine of its own. It may block, and
	// it may use the server; if it falls far behind, lines are dropped and counted.
	Logger *slog.Logger
	// Adopt converts the streams that a stopped single nats-server has left in the store directory, before the server starts. It leaves
	// their files as they are, and does nothing at later starts. Without Adopt, Start refuses a directory that has such streams.
	Adopt bool
}

// anyPort asks for a free port.
const anyPort = -1

func (o *Options) apply(c *config.Config) {
	c.ServerName = cmp.Or(o.ServerName, c.ServerName)
	c.Host = cmp.Or(o.Host, c.Host)
	c.Port = cmp.Or(o.Port, c.Port)
	c.JetStream.Adopt = c.JetStream.Adopt || o.Adopt
	if o.StoreDir != "" {
		c.JetStream.Enabled = true
		c.JetStream.StoreDir = o.StoreDir
	}
}

// configuredLog is a handler that follows the configuration's options for the log, as that of `weir serve` does.
type configuredLog interface {
	Reload(*config.Config) error
}

func configureLog(log *logqueue.Queue, c *config.Config) error {
	if handler, ok := log.Target().(configuredLog); ok {
		return handler.Reload(c)
	}
	return nil
}

// Server is a running server. Its methods may be called from any goroutine.
type Server struct {
	process atomic.Pointer[process]
	// stop begins the shutdown, and duck the lame duck mode.
	stop, duck context.CancelFunc
	done       chan struct{}
	err        error // set before done is closed
}

// Start starts a server and returns when it is ready: its streams are recovered and it accepts clients. A member of a cluster waits two
// seconds at most for the others. Canceling ctx aborts the recovery; it has no effect on a server that is ready. After an error nothing
// is left running.
func Start(ctx context.Context, o Options) (*Server, error) {
	o.Flags = slices.Clone(o.Flags)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	log := logqueue.For(o.Logger.Handler())
	defer log.Flush()
	o.Logger = slog.New(log)

	settings, release, err := loadForStart(&o)
	if err != nil {
		return nil, withWarnings(settings.warnings, err)
	}
	if err := configureLog(log, &settings.Config); err != nil {
		release()
		return nil, err
	}
	s := &Server{done: make(chan struct{})}
	if err := s.start(ctx, newProcess(settings, &o)); err != nil {
		release()
		return nil, err
	}
	stopping, stop := context.WithCancel(context.Background())
	ducking, duck := context.WithCancel(context.Background())
	s.stop, s.duck = stop, duck
	go func() {
		defer close(s.done)
		defer log.Flush()
		defer release()
		s.err = s.run(stopping, ducking.Done())
	}()
	return s, nil
}

// withWarnings puts the warnings, which may explain the error, on lines before it.
func withWarnings(warnings config.Problems, err error) error {
	var all []error
	for _, w := range warnings {
		all = append(all, w)
	}
	return errors.Join(append(all, err)...)
}

func (s *Server) start(ctx context.Context, p *process) error {
	err := p.start(ctx)
	switch {
	case err == nil:
		s.process.Store(p)
		return nil
	case errors.Is(err, errUnused):
		return s.start(ctx, newProcess(p.current.Load(), p.given))
	case errors.Is(err, ctx.Err()):
		return err
	}
	return p.fatal(err)
}

// run serves until the end. A server that its cluster has removed starts again as a new one.
func (s *Server) run(stopping context.Context, duck <-chan struct{}) error {
	for {
		p := s.process.Load()
		if err := p.run(stopping.Done(), duck); !errors.Is(err, errRemoved) {
			return err
		}
		err := s.start(stopping, newProcess(p.current.Load(), p.given))
		if errors.Is(err, context.Canceled) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// ClientURL returns the URL for nats.Connect, or "" with Options.DontListen.
func (s *Server) ClientURL() string {
	p := s.process.Load()
	addr := p.host.Addr()
	if addr == nil {
		return ""
	}
	return scheme(protection(&p.current.Load().Config).Required) + "://" + dialable(p.Host, addr)
}

// InProcessConn connects a client without a socket; pass the Server to nats.InProcessServer. The client authenticates like any other, with
// the connection type IN_PROCESS or STANDARD, and does without TLS. It fails once the server accepts no more clients.
func (s *Server) InProcessConn() (net.Conn, error) { return s.process.Load().host.InProcessConn() }

// MonitorURL returns the URL below which /healthz, /varz, /metrics and the console are served, or "" without a monitoring port.
func (s *Server) MonitorURL() string {
	p := s.process.Load()
	addr := p.monitor.addr()
	if addr == nil {
		return ""
	}
	return httpScheme(p.Monitoring.TLS) + "://" + dialable(cmp.Or(p.Monitoring.Host, p.Host), addr) + p.Monitoring.BasePath
}

// WebSocketURL returns the URL for WebSocket clients, or "" without a websocket block.
func (s *Server) WebSocketURL() string {
	p := s.process.Load()
	return dialableURL(webScheme(p.WebSocket.TLS != nil), webHost(&p.Config), p.host.WebAddr())
}

// LeafNodeURL returns the URL that leaf nodes dial, or "" without a port for them.
func (s *Server) LeafNodeURL() string {
	p := s.process.Load()
	return dialableURL(scheme(p.current.Load().LeafNodes.TLS != nil), translate.LeafListenHost(&p.Config), p.host.LeafAddr())
}

// ClusterURL returns the URL for the routes of other servers, without credentials, or "" without a cluster.
func (s *Server) ClusterURL() string {
	p := s.process.Load()
	return dialableURL("nats", cmp.Or(p.Cluster.Host, config.DefaultHost), p.host.ClusterAddr())
}

// ProfileURL returns the URL below which /debug/pprof is served, or "" without prof_port.
func (s *Server) ProfileURL() string {
	p := s.process.Load()
	return dialableURL("http", cmp.Or(p.Monitoring.ProfHost, p.Host), p.profiler.addr())
}

// dialableURL returns "" for a port that is closed.
func dialableURL(scheme, host string, addr net.Addr) string {
	if addr == nil {
		return ""
	}
	return scheme + "://" + dialable(host, addr)
}

// dialable is the address at which this machine reaches a listener.
func dialable(host string, addr net.Addr) string {
	if addr.(*net.TCPAddr).IP.IsUnspecified() {
		host = "127.0.0.1"
	}
	return listening(host, addr)
}

// Reload reads the configuration file again and applies it, as SIGHUP does for `weir serve`. After an error nothing has changed.
func (s *Server) Reload() error {
	p := s.process.Load()
	defer p.logQueue.Flush()
	if err := p.reload(); err != nil {
		p.log.Error("Failed to reload server configuration: " + err.Error())
		return err
	}
	p.log.Info(fmt.Sprintf("Reloaded server configuration (%s)", p.current.Load().digest))
	return nil
}

// LameDuck begins a gradual shutdown and returns at once. The server hands its leaderships over, accepts no more clients, and sends the
// others away one by one within lame_duck_duration.
func (s *Server) LameDuck() { s.duck() }

// Shutdown stops the server, which takes a few seconds at most, and returns what Wait does. It may be called more than once.
func (s *Server) Shutdown() error {
	s.stop()
	return s.Wait()
}

// Wait blocks until the server has stopped and released its ports and its data directory. It returns nil after an orderly end.
func (s *Server) Wait() error {
	<-s.done
	return s.err
}
