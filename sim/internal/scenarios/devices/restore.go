package devices

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"weir/model/mqtt"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/features"
)

const streamNotFound = 10059

// restoreSessions ends all connections, and then backs the stream of the sessions up, deletes it and restores it.
func (f *Fleet) restoreSessions(done func()) {
	restored := func(refusal string) {
		f.expect(refusal == "", "restore-refused", "the backup of the MQTT sessions cannot be restored: %s", refusal)
		done()
	}
	backUp := func() {
		features.TakeBackup(f.client, mqtt.StreamName, true, func(archive *features.Archive) {
			archive.Config["num_replicas"] = 1 // servers may have left
			f.deleteSessions(func() { archive.Restore(f.client, restored) })
		})
	}

	// A server that has a connection, or has yet to hear that its end is recorded, would create the stream anew.
	f.retireAll()
	f.whenAbsent("", func() { f.after(time.Second, backUp) })
}

// whenAbsent runs do once the session of a client id has no connection. "" stands for all.
func (f *Fleet) whenAbsent(clientID string, do func()) {
	list := scenario.Request{Subject: "$JS.API.MQTT.SESSION.LIST", Body: fmt.Appendf(nil, `{"client_id":%q}`, clientID)}
	f.client.Ask(list, func(a *scenario.Answer) {
		if text := string(a.Payload); strings.Contains(text, `"connected":false`) && !strings.Contains(text, `"connected":true`) {
			do()
			return
		}
		f.after(pollEvery, func() { f.whenAbsent(clientID, do) })
	})
}

func (f *Fleet) deleteSessions(done func()) {
	f.client.Ask(scenario.Request{Subject: "$JS.API.STREAM.DELETE." + mqtt.StreamName}, func(a *scenario.Answer) {
		var r reply
		if json.Unmarshal(a.Payload, &r) == nil && (r.Error == nil || r.Error.ErrCode == streamNotFound || r.Error.IsUnconfirmedDeletion()) {
			done()
			return
		}
		f.after(pollEvery, func() { f.deleteSessions(done) })
	})
}
