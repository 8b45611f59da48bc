package embedded

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"time"

	"weir/disk/osfs"
	"weir/node/config"
	"weir/node/embedded/internal/console"
	"weir/node/event"
	"weir/node/monitor"
)

// reportWithin is how long the console waits for the report of another server.
const reportWithin = 2 * time.Second

func (m *monitoring) newConsole() *console.Console {
	problems := func() []monitor.Problem { return monitor.Problems(m) }
	health := func() monitor.Health { return monitor.CheckHealth(m) }
	return console.New(console.Env{
		Source: m, Problems: problems, Health: health, Ask: m.askConsole, FreeBytes: osfs.FreeBytes, Now: time.Now,
	})
}

// recordHistory feeds the plots of the console until end is closed.
func (m *monitoring) recordHistory(end <-chan struct{}) {
	each := time.NewTicker(console.RecordEvery)
	defer each.Stop()
	for {
		m.guarded(m.console.Record)
		select {
		case <-end:
			return
		case <-each.C:
		}
	}
}

// guarded runs work of the console outside an HTTP request. A defect there must not end the server.
func (m *monitoring) guarded(work func()) {
	defer func() {
		if cause := recover(); cause != nil {
			m.process.log.Error(fmt.Sprintf("The console has panicked: %v\n%s", cause, debug.Stack()))
		}
	}()
	work()
}

// askConsole requests the report of another server in the system account.
func (m *monitoring) askConsole(serverID string, body []byte) (report []byte) {
	// With no_sys_acc the engine still has the default one, without users.
	account := cmp.Or(m.process.current.Load().SystemAccount, config.DefaultSystemAccount)
	request := event.Request{Account: account, Subject: "$SYS.REQ.SERVER." + serverID + ".CONSOLE", Body: body}
	return m.attached().Request(request, reportWithin)
}

// answerConsole sends this server's report to the console of another.
func (m *monitoring) answerConsole(r event.Claims) {
	// Routes connect before host.New returns, and an open page asks at once.
	if h := m.attached(); h != nil && r.Reply != "" {
		var report []byte
		m.guarded(func() { report = m.console.Answer(r.Body) })
		h.Answer(r.Reply, report)
	}
}
