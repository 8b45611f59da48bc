package mqtt

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/node/internal/limits"
	"weir/transport/mqttwire"
)

// A stream that is full or unavailable will take a message later, so its publisher is made to repeat it. A stream that objects to the
// message itself never will. Repeating it would only keep the device from sending anything else, so the message is answered and reported.

const statusBadRequest = 400

// finalStoreFailures are the descriptions of error 10077 that no free room would end.
var finalStoreFailures = []string{"message too large", "maximum sequence exceeded", jsapi.ChunksMissing, jsapi.ObjectReplaced}

// final reports whether the stream of an answer would refuse the message again whenever it came.
func (a *answer) final(refusal *jsapi.Error) bool {
	switch refusal.ErrCode {
	case jsapi.CodeAccountResourcesExceeded, jsapi.CodeNoLimits, jsapi.CodeStreamWrongLastSequenceConstant:
		return false // these have the status of a bad request, but concern the state of the account or stream
	case jsapi.CodeStreamRollupFailed, jsapi.CodeRequiredApiLevel:
		return true // these have another status, but concern the message
	case jsapi.CodeStreamStoreFailed:
		return a.oversized || slices.Contains(finalStoreFailures, refusal.Description)
	default:
		return refusal.Code == statusBadRequest
	}
}

// refuseForGood reports a final refusal, and has the client told if its version allows that.
func (a *answer) refuseForGood(refusal *jsapi.Error) {
	c := a.client
	c.service.Step.Reached(limits.MQTTRefused, c.link.account.Name(), a.stream, c.session.ClientID(), refusal.Description)
	if !c.v5() {
		return
	}

	a.reason = mqttwire.ImplementationSpecificError
	if a.qos == 2 {
		if c.refusedIDs == nil {
			c.refusedIDs = map[uint16]bool{}
		}
		c.refusedIDs[a.id] = true
	}
}

// reusePacketID releases the packet id of a message that was refused at QoS 2, for which no PUBREL comes. That waits until the client
// uses it again, and so shows that it has got the refusal and will not repeat the message.
func (c *client) reusePacketID(id uint16) {
	if c.refusedIDs[id] {
		delete(c.refusedIDs, id)
		c.link.submit(c, &mqtt.Op{Kind: mqtt.Release, PacketID: id}, true).unasked = true
	}
}
