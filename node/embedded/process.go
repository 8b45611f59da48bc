package embedded

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nkeys"

	"weir/disk/osfs"
	"weir/node/auth/keypair"
	"weir/node/config"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host"
	"weir/node/host/logqueue"
	"weir/node/replica"
	"weir/transport/tcp"
)

// process is a server from one start to its stop. A Server has another only after it has set its data aside.
type process struct {
	*settings // at the start
	// current holds the settings in effect after reloads.
	current atomic.Pointer[settings]
	// reloading is held while current is replaced.
	reloading sync.Mutex
	// stopped is set, with reloading held, when the shutdown begins. A later reload would dial remotes and write files again.
	stopped  bool
	lookups  *lookups
	given    *Options
	self     identity
	log      *slog.Logger
	logQueue *logqueue.Queue // the handler of log
	host     *host.Host
	started  time.Time
	served   chan error // the end of accepting clients
	monitor  *monitoring
	refusal  atomic.Pointer[refusal]
	profiler profiler
	ports    string // name of the ports file

	// defaultFileBytes is the highest default of max_file_store that a reload has computed. reloading guards it.
	defaultFileBytes int64
}

// newProcess returns a server that has not started.
func newProcess(s *settings, o *Options) *process {
	queue := logqueue.For(o.Logger.Handler())
	p := &process{lookups: newLookups(), settings: s, given: o, log: slog.New(queue), logQueue: queue, started: time.Now()}
	p.current.Store(s)
	return p
}

// start brings the server up in the order that probes expect: monitoring answers while streams are still recovered,
// clients are let in when everything is there.
func (p *process) start(ctx context.Context) (err error) {
	if p.self, err = newIdentity(); err != nil {
		return err
	}
	foreign, err := p.planAdoption(false)
	if err != nil {
		return err
	}
	if foreign != nil {
		var stays error
		if p.dataDir, stays = p.adoptionTarget(foreign); stays != nil {
			p.notice(fmt.Sprintf("The adopted data will be in %s, because %v. Move it elsewhere before you go back to nats-server, "+
				"whose /healthz would fail", p.dataDir, stays))
		}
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
	p.checkAccountServer()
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
		return errors.Join(err, p.closeHTTP())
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
	} else {
		p.log.Info("JetStream is off, so this server stores no streams; turn it on with -js, or with a jetstream block in the configuration")
	}
	if foreign != nil {
		if err := p.adopt(ctx, foreign, &options); err != nil {
			return errors.Join(err, p.closeHTTP())
		}
	}
	begin := time.Now()
	options.Node.Storage.Interrupted = ctx
	if p.host, err = host.New(options); err != nil {
		return errors.Join(err, p.closeHTTP())
	}
	p.monitor.attach(p.host)
	p.announceCluster()
	if p.JetStream.Enabled {
		if err := p.recover(ctx); err != nil {
			return errors.Join(err, p.host.Shutdown(), p.closeHTTP())
		}
		if p.unused() {
			return p.discardUnused()
		}
		p.saveDefaultLimit()
		p.log.Info(fmt.Sprintf("Took %v to start JetStream", time.Since(begin)))
	}
	p.served = make(chan error, 1)
	go func() { p.served <- p.host.Run() }()
	if addr := p.host.Addr(); addr != nil {
		p.log.Info("Listening for client connections on " + listening(p.Host, addr))
	}
	if p.ProxyProtocol {
		p.log.Info("PROXY protocol enabled for client connections")
	}
	p.announceTLS()
	p.announceWeb()
	p.announceMQTT()
	p.announceLeafNodes()
	p.announceFences(p.settings)
	if err := writePid(p.PidFile); err != nil {
		return errors.Join(err, p.host.Shutdown(), p.closeHTTP())
	}
	if p.ports, err = writePorts(p.PortsFileDir, p.listeners(&p.Config)); err != nil {
		return errors.Join(err, p.shutdown())
	}
	p.log.Info("Server is ready")
	return nil
}

// closeHTTP closes the ports for profiles and for monitoring.
func (p *process) closeHTTP() error { return errors.Join(p.profiler.close(), p.monitor.close()) }

// listeners are where the server listens.
func (p *process) listeners(c *config.Config) listeners {
	return listeners{
		client: p.host.Addr(), monitoring: p.monitor.addr(), cluster: p.host.ClusterAddr(), web: p.host.WebAddr(), leafs: p.host.LeafAddr(),
		profile: p.profiler.addr(), monitoringTLS: c.Monitoring.TLS, mqtt: p.host.MQTTAddr(), mqttTLS: c.MQTT.TLS != nil,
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

// recover waits until all streams are served.
func (p *process) recover(ctx context.Context) error {
	most := recoverMax
	if p.Cluster.Port != 0 {
		most = recoverClusterMax
	}
	limit := time.After(most)
	poll := time.NewTicker(recoverPoll)
	defer poll.Stop()
	for ctx.Err() == nil {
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
		case <-ctx.Done():
		}
	}
	return fmt.Errorf("interrupted while recovering streams: %w", ctx.Err())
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
		DontListen:    p.given.DontListen,
		Guard:         p.guard,
		Web:           p.web,
		MQTT:          p.mqtt,
		LeafNodes:     p.linkedLeafNodes(),
		Cluster:       p.routes,
		Fences:        p.fences.ofHost(),
		Vet:           p.seedCheck(p.given),
		ProxyProtocol: p.ProxyProtocol,
		WritePolicy:   tcp.WritePolicy(p.WriteTimeout),
		WriteDeadline: time.Duration(p.WriteDeadlineNanos),
		SyncInterval:  time.Duration(p.JetStream.SyncIntervalNanos),
		Log:           p.log,
		Claims:        p.answerClaims,
		FindAccount:   p.accountFinder(),
		KnowsAccount:  p.knowsAccount,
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
	pair, err := keypair.Generate(nkeys.PrefixByteServer)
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
