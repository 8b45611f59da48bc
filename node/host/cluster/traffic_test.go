package cluster

import (
	"fmt"
	"io"
	"os"
	"syscall"
	"testing"

	"weir/node/monitor"
	"weir/transport/tcp"
)

func TestOnlySlowAndSilentRoutesCountAsDropped(t *testing.T) {
	for err, want := range map[error]monitor.Dropped{
		tcp.ErrPeerSilent:      {Stale: 1},
		syscall.ETIMEDOUT:      {Stale: 1},
		tcp.ErrPeerSlow:        {Slow: 1},
		os.ErrDeadlineExceeded: {Slow: 1},
		io.EOF:                 {},
		errDismissed:           {},
		errReplaced:            {},
	} {
		var m Mesh
		m.traffic.countEnd(fmt.Errorf("route: %w", err))
		if got := m.Dropped(); got != want {
			t.Errorf("%v counts as %+v, want %+v", err, got, want)
		}
	}
}
