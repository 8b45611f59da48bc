package embedded

import (
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"weir/model/rules"
	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/internal/profiling"
	"weir/node/embedded/translate"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host"
	"weir/node/host/sysinfo"
	"weir/transport/tcp"
)

// reload rereads the configuration file and applies the reloadable settings. It changes nothing if the file is invalid or any other setting
// differs.
func (p *process) reload() error {
	p.reloading.Lock()
	defer p.reloading.Unlock()
	if p.stopped {
		return errors.New("the server is shut down")
	}
	if p.file == "" {
		return errors.New("can only reload config when a file is provided using -c or --config")
	}
	was := p.current.Load()
	next, err := load(p.given, was)
	if err != nil {
		return err
	}
	for _, w := range next.warnings {
		p.log.Warn(w.Error())
	}
	p.raiseDefaultLimit(next)
	keepResolved(next, p.settings)
	// This comes first, because an error of Compare asks for a restart, and a restart with the empty file would admit everybody.
	if err := checkEmptyFiles(was, next); err != nil {
		return err
	}
	difference, err := config.Compare(&was.Config, &next.Config)
	if err != nil {
		return err
	}
	checkSeed := next.seedCheck(p.given)
	if p.host.View(func(e *engine.Engine, _ event.Time) { err = checkSeed(e) }); err != nil {
		return err
	}
	removed := removedAccounts(was, next)
	change, err := p.change(next, difference.Users || len(removed) > 0 || admissionDiffers(was, next))
	if err != nil {
		return err
	}
	change.Removed = removed
	if next.routes != nil {
		change.Cluster = next.routes
		change.Clients.Advertised = changedURLs(&was.Config, &next.Config)
	}
	if err := next.storeSuperseding(); err != nil {
		return err
	}
	if err := p.logQueue.Call("configure the log", func() error { return configureLog(p.logQueue, &next.Config) }); err != nil {
		return err
	}
	p.current.Store(next)
	if rate := next.Monitoring.ProfBlockRate; rate != was.Monitoring.ProfBlockRate {
		profiling.SetBlockRate(rate)
	}
	p.host.Reload(change)
	p.renameFiles(was, next)
	for _, line := range difference.Lines {
		p.log.Info(line)
	}
	p.announceFences(next)
	return nil
}

// removedAccounts returns the accounts that a reload releases.
func removedAccounts(was, next *settings) (names []string) {
	stays := map[string]bool{}
	for _, a := range accounts(next) {
		stays[a.Name] = true
	}
	for _, a := range accounts(was) {
		if !stays[a.Name] && !was.hasRemote(a.Name) {
			names = append(names, a.Name)
		}
	}
	return names
}

// hasRemote reports whether a leaf remote names an account. Such an account is not released: a link that is being dialed joins it without
// a login.
func (s *settings) hasRemote(account string) bool {
	for i := range s.LeafNodes.Remotes {
		if s.LeafNodes.Remotes[i].Account == account {
			return true
		}
	}
	return false
}

// admissionDiffers reports whether other clients are let in although the users in the configuration are the same: the files of
// operators or accounts have changed, or the global account has been opened or closed.
func admissionDiffers(was, next *settings) bool {
	if was.trust == nil || next.trust == nil {
		return was.OnlySystemHasUsers() != next.OnlySystemHasUsers()
	}
	return !slices.Equal(was.trust.Keys, next.trust.Keys) || !slices.Equal(was.trust.StrictKeys, next.trust.StrictKeys) ||
		!maps.Equal(was.trust.Expires, next.trust.Expires) || !slices.Equal(was.admittingTrust().Texts, next.admittingTrust().Texts)
}

// raiseDefaultLimit computes the default of max_file_store again, because the disk may have been full at the start. The default never falls:
// files of other programs that fill the disk for a while must not leave the streams with a low limit.
func (p *process) raiseDefaultLimit(next *settings) {
	j := &next.JetStream
	if !j.Enabled || j.MaxFileBytes != config.Dynamic {
		return
	}
	p.defaultFileBytes = max(p.defaultFileBytes, p.settings.JetStream.MaxFileBytes, sysinfo.DiskLimit(p.dataDir))
	j.MaxFileBytes = p.defaultFileBytes
}

// keepResolved replaces automatic settings with the values resolved at startup.
func keepResolved(next, started *settings) {
	if next.JetStream.MaxMemoryBytes == config.Dynamic {
		next.JetStream.MaxMemoryBytes = started.JetStream.MaxMemoryBytes
	}
	if next.JetStream.MaxFileBytes == config.Dynamic {
		next.JetStream.MaxFileBytes = started.JetStream.MaxFileBytes
	}
}

// change returns the reloaded settings for the host, except those of routes.
func (p *process) change(next *settings, users bool) (host.Change, error) {
	c := host.Change{
		Guard: next.guard, WebGuard: next.webGuard(), MQTTGuard: next.mqttGuard(), LeafNodes: next.linkedLeafNodes(),
		Fences: next.fences.ofHost(), Trace: traceOptions(&next.Log),
		WriteDeadline: time.Duration(next.WriteDeadlineNanos), WritePolicy: tcp.WritePolicy(next.WriteTimeout),
	}
	c.Accounts, c.Shared = accounts(next), next.shared()
	c.Clients = translate.Reload(&next.Config, c.Accounts)
	c.Clients.TLSPolicy, c.Clients.WebSockets = protection(&next.Config), webSocketEndpoint(&next.Config)
	c.Clients.AdvertiseHost, c.Clients.AdvertisePort = config.SplitAdvertised(next.ClientAdvertise)
	c.Clients.Tags, c.Clients.Metadata = next.ServerTags, next.ServerMetadata
	c.Clients.HoldVersion = rules.Version(next.HoldVersion)
	if next.JetStream.Enabled {
		c.JetStream = new(jetStream(&next.JetStream, next.dataDir))
	}
	if !users {
		return c, nil
	}
	var err error
	c.Clients.Users, err = auth.New(authConfig(next))
	return c, err
}

// renameFiles writes the pid and ports files to their newly configured locations.
func (p *process) renameFiles(was, next *settings) {
	complain := func(err error) {
		if err != nil {
			p.log.Error("Failed to write the PID or ports file: " + err.Error())
		}
	}
	if was.PidFile != next.PidFile {
		complain(writePid(next.PidFile))
	}
	if was.PortsFileDir == next.PortsFileDir {
		return
	}
	if p.ports != "" {
		complain(os.Remove(p.ports))
	}
	var err error
	p.ports, err = writePorts(next.PortsFileDir, p.listeners(&next.Config))
	complain(err)
}

func traceOptions(l *config.Log) host.TraceOptions {
	return host.TraceOptions{BytesMax: l.MaxTracedBytes, HeadersOnly: l.TraceHeaders}
}
