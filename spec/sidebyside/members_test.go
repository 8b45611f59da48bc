package sidebyside

import (
	"reflect"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"weir/model/jsapi"
	"weir/model/jsapi/jsevent"
	"weir/model/jsapi/jsrpc"
	"weir/spec/members"
)

// clientKnown are the members of a client in an advisory that Weir does not have.
var clientKnown = map[string]string{
	"client.jwt": "the claims of a user are for who signed them", "client.client_id": "it is for MQTT, which is refused",
	"client.alts": "it is for leaf nodes and gateways", "client.reply": "it is for requests that come by imports",
	"client.nonce": "it is for callouts of authorization, which have it",
}

// TestAnswersHaveAllMembers compares the types of answers, events and configurations with those of the reference server, so that
// none is forgotten that no random sequence happens to show. known are the members that Weir does not have, and why.
func TestAnswersHaveAllMembers(t *testing.T) {
	for _, pair := range []struct {
		want, got any
		known     map[string]string
	}{
		{want: server.StreamConfig{}, got: jsapi.StreamConfig{}},
		{want: server.ConsumerConfig{}, got: jsapi.ConsumerConfig{}},
		{want: server.PubAck{}, got: jsapi.PubAck{}},
		{want: server.JSApiAccountInfoResponse{}, got: jsrpc.AccountInfoResponse{}},
		{want: server.JSApiStreamCreateResponse{}, got: jsrpc.StreamCreateResponse{}},
		{want: server.JSApiStreamUpdateResponse{}, got: jsrpc.StreamUpdateResponse{}},
		{want: server.JSApiStreamInfoResponse{}, got: jsrpc.StreamInfoResponse{}},
		{want: server.JSApiStreamNamesResponse{}, got: jsrpc.StreamNamesResponse{}},
		{want: server.JSApiStreamListResponse{}, got: jsrpc.StreamListResponse{}},
		{want: server.JSApiStreamDeleteResponse{}, got: jsrpc.SuccessResponse{}},
		{want: server.JSApiStreamPurgeResponse{}, got: jsrpc.PurgeResponse{}},
		{want: server.JSApiMsgGetResponse{}, got: jsrpc.MsgGetResponse{}},
		{want: server.JSApiStreamSnapshotResponse{}, got: jsrpc.SnapshotResponse{}},
		{want: server.JSApiStreamRestoreResponse{}, got: jsrpc.RestoreResponse{}},
		{want: server.JSApiConsumerCreateResponse{}, got: jsrpc.ConsumerCreateResponse{}},
		{want: server.JSApiConsumerNamesResponse{}, got: jsrpc.ConsumerNamesResponse{}},
		{want: server.JSApiConsumerListResponse{}, got: jsrpc.ConsumerListResponse{}},
		{want: server.JSApiConsumerPauseResponse{}, got: jsrpc.PauseResponse{}},
		{want: server.JSApiConsumerResetResponse{}, got: jsrpc.ResetResponse{}},
		{want: server.JSAPIAudit{}, got: jsevent.APIAudit{}, known: clientKnown},
		{want: server.JSStreamActionAdvisory{}, got: jsevent.StreamAction{}},
		{want: server.JSConsumerActionAdvisory{}, got: jsevent.ConsumerActionEvent{}},
		{want: server.JSConsumerPauseAdvisory{}, got: jsevent.PauseEvent{}},
		{want: server.JSConsumerAckMetric{}, got: jsevent.ConsumerAckEvent{}},
		{want: server.JSConsumerDeliveryExceededAdvisory{}, got: jsevent.MaxDeliverEvent{}},
		{want: server.JSConsumerDeliveryNakAdvisory{}, got: jsevent.DeliveryEvent{}},
		{want: server.JSConsumerDeliveryTerminatedAdvisory{}, got: jsevent.DeliveryEvent{}},
		{want: server.JSSnapshotCreateAdvisory{}, got: jsevent.SnapshotCreateEvent{}, known: clientKnown},
		{want: server.JSSnapshotCompleteAdvisory{}, got: jsevent.SnapshotCompleteEvent{}, known: clientKnown},
		{want: server.JSRestoreCreateAdvisory{}, got: jsevent.RestoreCreateEvent{}, known: clientKnown},
		{want: server.JSRestoreCompleteAdvisory{}, got: jsevent.RestoreCompleteEvent{}, known: clientKnown},
		{want: server.JSStreamBatchAbandonedAdvisory{}, got: jsevent.BatchAbandonedEvent{}, known: map[string]string{"account": "the reference server never sets it"}},
		{want: server.JSConsumerGroupPinnedAdvisory{}, got: jsevent.PinEvent{}},
		{want: server.JSConsumerGroupUnpinnedAdvisory{}, got: jsevent.PinEvent{}},
		{want: server.JSStreamLeaderElectedAdvisory{}, got: jsevent.GroupEvent{}},
		{want: server.JSStreamQuorumLostAdvisory{}, got: jsevent.GroupEvent{}},
		{want: server.JSConsumerLeaderElectedAdvisory{}, got: jsevent.GroupEvent{}},
		{want: server.JSConsumerQuorumLostAdvisory{}, got: jsevent.GroupEvent{}},
		{want: server.JSDomainLeaderElectedAdvisory{}, got: jsevent.DomainLeaderEvent{}},
		{want: server.JSServerRemovedAdvisory{}, got: jsevent.ServerRemovedEvent{}},
	} {
		t.Run(reflect.TypeOf(pair.want).Name(), func(t *testing.T) {
			missing, stale := members.Missing(pair.want, pair.got, pair.known)
			for _, path := range missing {
				t.Errorf("%T has no member %s", pair.got, path)
			}
			for _, path := range stale {
				t.Errorf("%T has the member %s: the table does not have to explain it", pair.got, path)
			}
		})
	}
}
