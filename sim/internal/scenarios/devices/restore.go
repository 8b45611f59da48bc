package devices

import (
	"strings"
	"time"

	"weir/model/mqtt"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/features"
)

// restoreSessions ends all connections, and then backs the stream of the sessions up, deletes it and restores it.
func (f *Fleet) restoreSessions() {
	// A server that has a connection, or has yet to hear that its end is recorded, would create the stream anew.
	f.retireAll()
	f.awaitAbsence("")
	f.sleep(time.Second)

	archive := features.TakeBackup(f.client, mqtt.StreamName, true)
	archive.Config["num_replicas"] = 1 // servers may have left
	for !features.StreamDeleted(f.client.Insist(scenario.API("STREAM.DELETE."+mqtt.StreamName, ""))) {
		f.sleep(pollEvery)
	}

	refusal := archive.Restore(f.client)
	f.expect(refusal == "", "restore-refused", "the backup of the MQTT sessions cannot be restored: %s", refusal)
}

// awaitAbsence waits until the session of a client id has no connection. "" stands for all.
func (f *Fleet) awaitAbsence(clientID string) {
	for {
		list := string(f.client.Insist(scenario.API("MQTT.SESSION.LIST", `{"client_id":%q}`, clientID)).Payload)
		if strings.Contains(list, `"connected":false`) && !strings.Contains(list, `"connected":true`) {
			return
		}
		f.sleep(pollEvery)
	}
}
