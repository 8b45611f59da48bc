package runbook

import (
	"context"
	"strings"

	"github.com/nats-io/nats.go"

	"weir/node/admin/backup"
	"weir/node/admin/blob"
	"weir/node/admin/points"
)

// UndoPurge is `weir restore --missing --yes`. point is the last restore point before the purge. If killAt is positive, nc is closed when
// the command has taken that many of its UndoSteps, which is all that a server sees of a kill. It returns what the command has printed.
func (b Backup) UndoPurge(ctx context.Context, nc *nats.Conn, point uint64, stream string, killAt int) (output string, _ error) {
	printed := &killer{nc: nc, left: killAt}
	repository, err := points.Open(ctx, blob.Dir(b), nil)
	if err == nil {
		selection := backup.Selection{Repository: repository, Number: point, Streams: []string{stream}, Out: &backup.Output{Writer: printed}}
		m := backup.Missing{Selection: selection, Server: clientOf(nc), Serial: true, Confirm: func() error { return nil }}
		err = m.Run(ctx)
	}
	return printed.text.String(), failure("weir restore --missing", err, &printed.text)
}

// UndoSteps is the number of steps of UndoPurge: a restore point, the hold, another restore point, and the exchange.
const UndoSteps = 4

// killer collects the output of a command, and closes its connection after some steps.
type killer struct {
	nc   *nats.Conn
	left int
	text strings.Builder
}

// Write implements io.Writer.
func (k *killer) Write(line []byte) (int, error) {
	if text := string(line); strings.Contains(text, "; wrote ") || strings.Contains(text, ": is held") || strings.Contains(text, ": has got ") {
		if k.left--; k.left == 0 {
			k.nc.Close()
		}
	}
	return k.text.Write(line)
}
