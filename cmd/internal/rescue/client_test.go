package rescue

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"weir/node/admin/connect"
	"weir/sim/weirtest"
)

func TestErrorForAnotherUserNamesNoSubject(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		var hints bytes.Buffer
		r := Rescue{Cluster: NewClient(&connect.Conn{Conn: c.Connect()}, &hints), Out: io.Discard}
		err := r.Run(t.Context())
		if err == nil || !strings.Contains(err.Error(), "a user of its system account") || strings.Contains(err.Error()+hints.String(), "META") {
			t.Errorf("the hint is %q, and the error %v", &hints, err)
		}
	})
}
