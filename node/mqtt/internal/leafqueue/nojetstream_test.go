package leafqueue

import (
	"fmt"
	"testing"
)

func TestASpokeStaysWhenEverNewServersAnswer(t *testing.T) {
	rejected, hub := rejectedServers{}, remoteKey{account: "A", remoteID: 1}
	for i := range rejectedServersMax + 1 {
		if closes := rejected.reject(hub, fmt.Sprint("core", i)); closes != (i < rejectedServersMax) {
			t.Errorf("connection %d is closed: %v", i, closes)
		}
	}
}
