package serve

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nkeys"
	"github.com/pkg/profile"

	"weir/cmd/internal/serve/logfile"
	"weir/cmd/internal/sysinfo"
	"weir/disk/osfs"
	"weir/node/config"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host"
	"weir/node/replica"
	"weir/transport/tcp"
)

// Run is the server command: it reads the command line and serves until a signal ends it. The result is the exit code.
func Run(args []string) int {
	f, err := ParseFlags(args)
	var wrong UsageError
	switch {
	case errors.As(err, &wrong):
		fmt.Fprintf(os.Stderr, "weir: %v\n%s", wrong, Usage)
		return 2
	case err != nil:
		return failed(err)
	case f.Help:
		fmt.Print(Usage)
		return 0
	case f.Version:
		fmt.Println(VersionLine())
		return 0
	case f.Signal != "":
		if err := sendSignal(f.Signal); err != nil {
			return failed(err)
		}
		return 0
	case f.Check:
		if err := checkOnly(f); err != nil {
			return failed(err)
		}
		return 0
	}
	s, release, err := loadForStart(f)
	if err != nil {
		printWarnings(s.warnings)
		return failed(err)
	}
	defer release()
	stopProfile, err := startProfile(f)
	if err != nil {
		return failed(err)
	}
	defer stopProfile()
	return run(s, f)
}

// loadForStart is like load, and also claims a data directory until release is called.
func loadForStart(f *Flags) (s *settings, release func(), err error) {
	if s, err = readOptions(f); err != nil {
		return s, nil, err
	}
	if release, err = s.claimDataDir(); err != nil {
		return s, nil, err
	}
	if err := s.loadFiles(&settings{}); err != nil {
		release()
		return s, nil, err
	}
	return s, release, nil
}

func failed(err error) int {
	fmt.Fprintf(os.Stderr, "weir: %v\n", err)
	return 1
}

// process is a running server.
type process struct {
	*settings // at the start
	// current holds the settings in effect after reloads.
	current atomic.Pointer[settings]
	// reloading is held while current is replaced.
	reloading sync.Mutex
	lookups   lookups
	flags     *Flags
	self      identity
	log       *slog.Logger
	sink      *logfile.Logger
	host      *host.Host
	started   time.Time
	served    chan error // the end of accepting clients
	monitor   *monitoring
	profiler  profiler
	ports     string // name of the ports file
}

func run(s *settings, f *Flags) int {
	sink, err := logfile.New(&s.Config)
	if err != nil {
		return failed(err)
	}
	defer func() { _ = sink.Close() }() // there is no log left for the error
	caught := catch()
	defer signal.Stop(caught)
	for {
		p := &process{settings: s, flags: f, sink: sink, log: slog.New(sink), started: time.Now()}
		p.current.Store(s)
		if code := p.serve(caught); code != startAgain {
			return code
		}
		s = p.current.Load()
	}
}

// serve runs the server from its start to its end, and returns the exit code, or startAgain.
func (p *process) serve(caught chan os.Signal) int {
	if err := p.start(caught); err != nil {
		if errors.Is(err, errInterrupted) {
			return 0
		}
		p.fatal(err)
		return 1
	}
	return p.wait(caught)
}

func (p *process) fatal(err error) {
	p.log.Log(nilContext, logfile.LevelFatal, err.Error())
	if !p.sink.ToStderr() {
		// Standard error is the first place where the user looks.
		fmt.Fprintf(os.Stderr, "weir: %v\n", err)
	}
}

// start brings the server up in the order that probes expect: monitoring answers while streams are still recovered,
// clients are let in when everything is there.
func (p *process) start(caught chan os.Signal) (err error) {
	if p.self, err = newIdentity(); err != nil {
		return err
	}
	if p.JetStream.Enabled {
		if p.self.server, err = serverID(p.dataDir, p.self.server); err != nil {
			return err
		}
	}
	announce(p.log, p.settings, p.self)
	for _, w := range p.warnings {
		p.log.Warn(w.Error())
	}
	warnOpen(p.log, p.settings)
	if err := p.fetchSystemAccount(); err != nil {
		return fmt.Errorf("error resolving system account %s: %w", p.SystemAccount, err)
	}
	if err := p.storeSuperseding(); err != nil {
		return err
	}
	options, err := p.options()
	if err != nil {
		return err
	}
	if p.monitor, err = startMonitoring(p); err != nil {
		return err
	}
	if err = p.startProfiler(); err != nil {
		return errors.Join(err, p.monitor.close())
	}
	options.Monitor = p.monitor
	options.Node.Engine.Panicked = func(fault *replica.Fault) {
		p.log.Error(fmt.Sprintf("A state machine has panicked: %v\n%s", fault, debug.Stack()))
	}
	options.Node.Engine.ReadPanicked = func(cause any) {
		p.log.Error(fmt.Sprintf("A request has caused a panic: %v\n%s", cause, debug.Stack()))
	}
	if p.JetStream.Enabled {
		announceJetStream(p.log, p.settings)
	}
	begin := time.Now()
	if p.host, err = host.New(options); err != nil {
		return errors.Join(err, p.monitor.close())
	}
	p.monitor.attach(p.host)
	p.announceCluster()
	if p.JetStream.Enabled {
		if err := p.recover(caught); err != nil {
			return errors.Join(err, p.host.Shutdown(), p.monitor.close())
		}
		// Free the recovery buffers now; on an idle server the next collection may be far off.
		debug.FreeOSMemory()
		p.log.Info(fmt.Sprintf("Took %v to start JetStream", time.Since(begin)))
	}
	sysinfo.TuneGC()
	p.served = make(chan error, 1)
	go func() { p.served <- p.host.Run() }()
	p.log.Info("Listening for client connections on " + listening(p.Host, p.host.Addr()))
	if p.ProxyProtocol {
		p.log.Info("PROXY protocol enabled for client connections")
	}
	p.announceTLS()
	p.announceWeb()
	p.announceLeafNodes()
	if err := writePid(p.PidFile); err != nil {
		return errors.Join(err, p.host.Shutdown(), p.monitor.close())
	}
	if p.ports, err = writePorts(p.PortsFileDir, p.listeners(&p.Config)); err != nil {
		return errors.Join(err, p.host.Shutdown(), p.monitor.close())
	}
	p.log.Info("Server is ready")
	return nil
}

// listeners are where the server listens.
func (p *process) listeners(c *config.Config) listeners {
	return listeners{
		client: p.host.Addr(), monitoring: p.monitor.addr(), cluster: p.host.ClusterAddr(), web: p.host.WebAddr(), leafs: p.host.LeafAddr(),
		profile: p.profiler.addr(), monitoringTLS: c.Monitoring.TLS,
		clientTLS: protection(c).Required, clusterTLS: c.Cluster.TLS != nil, webTLS: c.WebSocket.TLS != nil,
	}
}

// recoverMax is how long a start waits for streams before it admits clients without them; the health check names the missing ones. A
// cluster member waits less: the cause may be absent peers, which clients may want to find out.
const (
	recoverMax        = 10 * time.Minute
	recoverClusterMax = 2 * time.Second
)

// recoverPoll is how often a start looks whether all streams are served.
const recoverPoll = time.Millisecond

// errInterrupted is returned when a signal aborts the start.
var errInterrupted = errors.New("interrupted while starting")

// recover waits until all streams are served. Signals that do not end the server are left in caught.
func (p *process) recover(caught chan os.Signal) error {
	var postponed []os.Signal
	defer func() {
		for _, s := range postponed {
			select {
			case caught <- s:
			default: // signalsMax others have just arrived
			}
		}
	}()
	most := recoverMax
	if p.Cluster.Port != 0 {
		most = recoverClusterMax
	}
	limit := time.After(most)
	poll := time.NewTicker(recoverPoll)
	defer poll.Stop()
	for {
		ready := false
		p.host.View(func(e *engine.Engine, _ event.Time) { ready = e.Ready() })
		if ready {
			return nil
		}
		select {
		case <-poll.C:
		case <-limit:
			p.log.Warn(fmt.Sprintf("Not all streams are served after %v; accepting clients anyway", most))
			return nil
		case s := <-caught:
			if s == syscall.SIGINT || s == syscall.SIGTERM {
				p.log.Info(fmt.Sprintf("Trapped %q signal", s))
				return errInterrupted
			}
			if !slices.Contains(postponed, s) {
				postponed = append(postponed, s)
			}
		}
	}
}

// options returns the host's options.
func (p *process) options() (host.Options, error) {
	c, err := nodeConfig(p.settings, p.self)
	if err != nil {
		return host.Options{}, err
	}
	o := host.Options{
		Node:          c,
		Listen:        net.JoinHostPort(p.Host, strconv.Itoa(max(p.Port, 0))),
		Guard:         p.guard,
		Web:           p.web,
		LeafNodes:     p.linkedLeafNodes(),
		Cluster:       p.routes,
		ProxyProtocol: p.ProxyProtocol,
		WritePolicy:   tcp.WritePolicy(p.WriteTimeout),
		WriteDeadline: time.Duration(p.WriteDeadlineNanos),
		SyncInterval:  time.Duration(p.JetStream.SyncIntervalNanos),
		Log:           p.log,
		Claims:        p.answerClaims,
		FindAccount:   p.accountFinder(),
		Callout:       p.calloutServer(),
		Trace:         traceOptions(&p.Log),
	}
	if !p.JetStream.Enabled {
		return o, nil
	}
	base, name := filepath.Split(p.dataDir)
	o.Node.Dir = name
	if o.Disk, err = osfs.New(base); err != nil {
		return o, fmt.Errorf("could not create storage directory - %w", err)
	}
	return o, nil
}

// newIdentity generates a unique identity for this process.
func newIdentity() (identity, error) {
	pair, err := nkeys.CreateServer()
	if err != nil {
		return identity{}, err
	}
	id, err := pair.PublicKey()
	if err != nil {
		return identity{}, err
	}
	var random [8]byte
	if _, err := rand.Read(random[:]); err != nil {
		return identity{}, err
	}
	server, err := randomID()
	if err != nil {
		return identity{}, err
	}
	return identity{server: server, id: id, key: pair, boot: binary.LittleEndian.Uint64(random[:])}, nil
}

// profiles are the modes of the --profile flag.
var profiles = map[string]func(*profile.Profile){
	"cpu": profile.CPUProfile, "mem": profile.MemProfile, "heap": profile.MemProfileHeap, "allocs": profile.MemProfileAllocs,
	"block": profile.BlockProfile, "mutex": profile.MutexProfile, "goroutine": profile.GoroutineProfile,
	"trace": profile.TraceProfile, "clock": profile.ClockProfile, "thread": profile.ThreadcreationProfile,
}

// startProfile starts profiling and returns a function that stops it and writes the profile.
func startProfile(f *Flags) (func(), error) {
	if _, err := strconv.Atoi(f.Profile); f.Profile == "" || err == nil { // a number is the port where profiles are served
		return func() {}, nil
	}
	mode, known := profiles[f.Profile]
	if !known {
		return nil, fmt.Errorf("--profile %s: it takes a port, or cpu, mem, heap, allocs, block, mutex, "+
			"goroutine, trace, clock or thread", f.Profile)
	}
	if err := os.MkdirAll(f.ProfileDir, 0o755); err != nil {
		return nil, err
	}
	// Only MemProfile sets a sampling rate, which heap and allocs need too. The mode that comes last wins.
	running := profile.Start(profile.MemProfile, mode, profile.ProfilePath(f.ProfileDir), profile.NoShutdownHook, profile.Quiet)
	return func() {
		runtime.GC() // memory profiles lag behind by up to two collections
		running.Stop()
	}, nil
}
