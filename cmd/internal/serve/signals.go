package serve

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

var nilContext = context.Background()

// exitPace is the longest pause between two disconnects in lame duck mode.
const exitPace = time.Second

// signalsMax is how many signals may wait to be acted upon.
const signalsMax = 16

// catch installs the signal handlers. It runs before the server announces itself.
func catch() chan os.Signal {
	caught := make(chan os.Signal, signalsMax)
	signal.Notify(caught, syscall.SIGINT, syscall.SIGTERM, signalReopen, signalLameDuck, syscall.SIGHUP)
	return caught
}

// wait acts on signals until the server has ended, and returns the exit code, or startAgain.
func (p *process) wait(caught <-chan os.Signal) int {
	end := make(chan struct{})
	defer close(end)
	go followCPULimit(end)
	obsolete := make(chan struct{})
	if p.Cluster.Port != 0 && p.JetStream.Enabled {
		go p.watchCluster(end, obsolete)
	}
	if p.trust != nil {
		go p.expireActivations(end)
	}
	if resolves(&p.Config) && (p.hasNeighbours() && !findsOnly(&p.Config) || p.replicates()) {
		go p.syncAccounts(end)
	}
	if find := p.accountFinder(); find != nil {
		go p.findRemoteAccounts(find, end)
	}
	quit := make(chan struct{}) // closed when lame duck mode is over
	ducking := false
	for {
		select {
		case err := <-p.served:
			if err != nil && !ducking {
				p.fatal(err)
				p.shutdown()
				return 1
			}
		case <-obsolete:
			if ducking {
				return p.shutdown()
			}
			return p.retire()
		case <-quit:
			return p.shutdown()
		case s := <-caught:
			p.log.Info(fmt.Sprintf("Trapped %q signal", s))
			switch s {
			case syscall.SIGINT:
				return p.shutdown()
			case syscall.SIGTERM:
				if !ducking {
					return p.shutdown()
				}
			case signalReopen:
				p.reopen()
			case signalLameDuck:
				if !ducking {
					ducking = true
					go p.lameDuck(quit)
				}
			case syscall.SIGHUP:
				if err := p.reload(); err != nil {
					p.log.Error("Failed to reload server configuration: " + err.Error())
				} else {
					p.log.Info(fmt.Sprintf("Reloaded server configuration (%s)", p.current.Load().digest))
				}
			}
		}
	}
}

func (p *process) reopen() {
	if err := p.sink.Reopen(); err != nil {
		p.log.Error("Reopening the log file: " + err.Error())
		return
	}
	p.log.Info("File log re-opened")
}

// lameDuck stops accepting clients, notifies the connected ones, and disconnects them one by one. It then closes done.
func (p *process) lameDuck(done chan<- struct{}) {
	p.log.Info("Entering lame duck mode, stop accepting new clients")
	p.host.LameDuck()
	grace, whole := time.Duration(p.LameDuckGraceNanos), time.Duration(p.LameDuckDurationNanos)
	left := p.host.Disconnect(0)
	if left > 0 {
		time.Sleep(grace)
		p.log.Info(fmt.Sprintf("Closing existing clients, %d of them", left))
		pace := min((whole-grace)/time.Duration(left), exitPace)
		for left = p.host.Part(1); left > 0; left = p.host.Part(1) {
			time.Sleep(pace)
		}
	}
	close(done)
}

// startAgain stands in for the exit code of a server that starts anew in the same process.
const startAgain = -1

// retire stops a server whose data directory its cluster has removed, and sets the data aside, so that it can join as a new server.
func (p *process) retire() int {
	p.log.Warn("This data directory belongs to a server that was removed from the cluster; restarting to join as a new server")
	if code := p.shutdown(); code != 0 {
		return code
	}
	dir := p.dataDir
	aside, err := setAside(dir)
	if err != nil {
		p.fatal(fmt.Errorf("set the data of the removed server aside: %w; empty %s to let it join again", err, dir))
		return 1
	}
	p.log.Warn(fmt.Sprintf("The data of the removed server is now in %s; the cluster does not need it, delete it to free the space", aside))
	return startAgain
}

// shutdown stops the server gracefully and returns the exit code.
func (p *process) shutdown() int {
	p.log.Info("Initiating Shutdown...")
	code := 0
	if err := p.host.Shutdown(); err != nil {
		p.log.Error("Shutdown: " + err.Error())
		code = 1
	}
	if err := errors.Join(p.profiler.close(), p.monitor.close()); err != nil {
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
	return code
}
