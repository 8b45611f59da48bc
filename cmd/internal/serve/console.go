package serve

import (
	"time"

	"weir/cmd/internal/serve/console"
	"weir/disk/osfs"
	"weir/node/event"
)

// reportWithin is how long the console waits for the report of another server.
const reportWithin = 2 * time.Second

func (m *monitoring) newConsole() *console.Console {
	return console.New(console.Env{Source: m, Ask: m.askConsole, FreeBytes: osfs.FreeBytes, Now: time.Now})
}

// askConsole requests the report of another server in the system account.
func (m *monitoring) askConsole(serverID string, body []byte) (report []byte) {
	request := event.Request{Account: m.process.current.Load().SystemAccount, Subject: "$SYS.REQ.SERVER." + serverID + ".CONSOLE", Body: body}
	m.attached().Gather(request, reportWithin, func(answer []byte) bool {
		report = answer
		return false
	})
	return report
}
