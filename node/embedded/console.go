package embedded

import (
	"cmp"
	"time"

	"weir/disk/osfs"
	"weir/node/config"
	"weir/node/embedded/internal/console"
	"weir/node/event"
)

// reportWithin is how long the console waits for the report of another server.
const reportWithin = 2 * time.Second

func (m *monitoring) newConsole() *console.Console {
	return console.New(console.Env{Source: m, Ask: m.askConsole, FreeBytes: osfs.FreeBytes, Now: time.Now})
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
		h.Answer(r.Reply, m.console.Answer(r.Body))
	}
}
