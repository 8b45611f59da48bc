package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"weir/node/config"
)

// levelFatal is the level of the log line that says why a server ends.
const levelFatal = slog.LevelError + 4

// exitPace is the longest pause between two disconnects in lame duck mode.
const exitPace = time.Second

// errRemoved is the end of a process whose data directory its cluster has removed.
var errRemoved = errors.New("the server was removed from its cluster")

// fatal logs the error that ends the server, and returns it.
func (p *process) fatal(err error) error {
	reasons := []string{err.Error()}
	if problems, isList := errors.AsType[config.Problems](err); isList && problems.Error() == err.Error() {
		reasons = strings.Split(err.Error(), "\n")
	}
	for _, reason := range reasons {
		p.log.Log(context.Background(), levelFatal, reason)
	}
	return err
}

// run does the background work of a started server, and shuts it down once stop is closed, lame duck mode is over, or it cannot go on.
// Closing duck begins lame duck mode.
func (p *process) run(stop, duck <-chan struct{}) error {
	end := make(chan struct{})
	var background sync.WaitGroup
	defer background.Wait()
	defer close(end)
	obsolete := make(chan struct{})
	if p.Cluster.Port != 0 && p.JetStream.Enabled {
		background.Go(func() { p.watchCluster(end, obsolete) })
	}
	if p.monitor.addr() != nil {
		background.Go(func() { p.monitor.watchProblems(end) })
	}
	if p.monitor.addr() != nil || p.Cluster.Port != 0 { // the console of another server may ask
		background.Go(func() { p.monitor.recordHistory(end) })
	}
	if p.trust != nil {
		background.Go(func() { p.expireActivations(end) })
	}
	if resolves(&p.Config) && (p.hasNeighbours() && !findsOnly(&p.Config) || p.replicates()) {
		background.Go(func() { p.keepInSync(p.syncAccounts, end) })
	}
	if resolves(&p.Config) && p.hasNeighbours() {
		background.Go(func() { p.keepInSync(p.syncDeletions, end) })
	}
	if findsOnly(&p.Config) {
		background.Go(func() { p.refreshAccounts(end) })
	}
	if find := p.accountFinder(); find != nil {
		background.Go(func() { p.findRemoteAccounts(find, end) })
	}
	ducked := make(chan struct{})
	ducking := false
	for {
		select {
		case err := <-p.served:
			if err != nil && !ducking {
				return errors.Join(p.fatal(err), p.shutdown())
			}
		case <-obsolete:
			if ducking {
				return p.shutdown()
			}
			return p.retire()
		case <-duck:
			duck = nil
			ducking = true
			background.Go(func() {
				p.lameDuck(end)
				close(ducked)
			})
		case <-ducked:
			return p.shutdown()
		case <-stop:
			return p.shutdown()
		}
	}
}

// lameDuck stops accepting clients, notifies the connected ones, and disconnects them one by one, unless end is closed first.
func (p *process) lameDuck(end <-chan struct{}) {
	p.log.Info("Entering lame duck mode, stop accepting new clients")
	p.host.LameDuck()
	grace, whole := time.Duration(p.LameDuckGraceNanos), time.Duration(p.LameDuckDurationNanos)
	left := p.host.Disconnect(0)
	if left == 0 || !pause(grace, end) {
		return
	}
	p.log.Info(fmt.Sprintf("Closing existing clients, %d of them", left))
	pace := min((whole-grace)/time.Duration(left), exitPace)
	for p.host.Part(1) > 0 {
		if !pause(pace, end) {
			return
		}
	}
}

// pause waits for d, and reports false if end is closed first.
func pause(d time.Duration, end <-chan struct{}) bool {
	select {
	case <-time.After(d):
		return true
	case <-end:
		return false
	}
}

// retire stops a server whose data directory its cluster has removed, and sets the data aside, so that it can join as a new server.
// It returns errRemoved if that has worked.
func (p *process) retire() error {
	p.log.Warn("This data directory belongs to a server that was removed from the cluster, or was never in it; restarting to join as a new server")
	if err := p.shutdown(); err != nil {
		return err
	}
	dir := p.dataDir
	aside, err := setAside(dir)
	if err != nil {
		return p.fatal(fmt.Errorf("set the data of the removed server aside: %w; empty %s to let it join again", err, dir))
	}
	p.log.Warn(fmt.Sprintf("The data of the removed server is now in %s; %s", aside, salvageFirst))
	return errRemoved
}

// shutdown stops the server gracefully.
func (p *process) shutdown() error {
	p.log.Info("Initiating Shutdown...")
	p.reloading.Lock()
	p.stopped = true
	p.reloading.Unlock()
	failure := p.host.Shutdown()
	if failure != nil {
		p.log.Error("Shutdown: " + failure.Error())
	}
	if err := p.closeHTTP(); err != nil {
		p.log.Error("Closing the monitoring port: " + err.Error())
	}
	for _, name := range []string{p.ports, p.current.Load().PidFile} {
		if name == "" {
			continue
		}
		if err := os.Remove(name); err != nil && !os.IsNotExist(err) {
			p.log.Warn("Failed to remove the PID or ports file: " + err.Error())
		}
	}
	p.log.Info("Server Exiting..")
	return failure
}
