package api

import (
	"bytes"

	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/spec/assert"
)

// prefix starts every API subject.
const prefix = "$JS.API."

const directGetWords = "DIRECT.GET."

// endpoint is one row of the API table: a subject, its response type and its handler.
type endpoint struct {
	// words are the tokens between the prefix and the arguments, each with a final dot unless there are no arguments.
	words string
	// form says which arguments follow.
	form form
	// stream is the one that a request without arguments is about, if any.
	stream string
	// catalog says that the leader of the catalog answers, not that of the stream's group.
	catalog bool
	// system restricts the endpoint to the system account.
	system bool
	// clustered says that a standalone server refuses the request.
	clustered bool
	// checked says what the endpoint does for a user whose reads are checked.
	checked access
	// kind is the type of the response.
	kind string
	// failed builds the response that carries an error: the zero value of the response in the reference server.
	failed func(jsapi.Response) any
	// bodyFirst, if any, checks the body before everything else and reports whether to go on.
	bodyFirst func(*call, []byte) bool
	// run answers the request.
	run func(*call, []byte)
	// direct, if any, replaces bodyFirst and run: such requests are answered by messages, not by JSON.
	direct func(*call, *Request) Outcome
}

// form describes the arguments that follow the words of an endpoint.
type form uint8

const (
	noArgs form = iota
	streamArg
	consumerArgs   // stream and consumer
	createArgs     // stream, then optionally a consumer, then optionally a filter
	streamTailArgs // stream, then at least one token of a subject
)

// arguments are the variable tokens of a subject.
type arguments struct {
	stream, consumer []byte
	tail             []byte // the end of the subject
}

func success(r jsapi.Response) any { return jsapi.SuccessResponse{Response: r} }

func bare(r jsapi.Response) any { return r }

func failedStreamInfo(r jsapi.Response) any { return jsapi.StreamInfoResponse{Response: r} }

func failedStreamNames(r jsapi.Response) any { return jsapi.StreamNamesResponse{Response: r} }

func failedStreamList(r jsapi.Response) any {
	return jsapi.StreamListResponse{Response: r, Streams: []*jsapi.StreamInfo{}}
}

func failedPurge(r jsapi.Response) any { return jsapi.PurgeResponse{Response: r} }

func failedConsumerNames(r jsapi.Response) any {
	return jsapi.ConsumerNamesResponse{Response: r, Consumers: []string{}}
}

func failedConsumerList(r jsapi.Response) any {
	return jsapi.ConsumerListResponse{Response: r, Consumers: []*jsapi.ConsumerInfo{}}
}

func failedRestore(r jsapi.Response) any { return jsapi.RestoreResponse{Response: r} }

func failedPause(r jsapi.Response) any { return jsapi.PauseResponse{Response: r} }

func failedReset(r jsapi.Response) any { return jsapi.ResetResponse{Response: r} }

// systemEndpoint is the catch-all for requests of the system account. It is never admitted.
var systemEndpoint = endpoint{kind: jsapi.TypeSystem, failed: bare, run: func(*call, []byte) {
	assert.Unreachable("the system account is never admitted")
}}

// endpoints returns the table, the most frequent rows first.
func endpoints() []endpoint {
	return []endpoint{
		{words: "CONSUMER.MSG.NEXT.", checked: bySubject, form: consumerArgs, direct: (*call).next},
		{words: directGetWords, checked: bySubject, form: streamArg, direct: (*call).directGet},
		{words: directGetWords, checked: bySubject, form: streamTailArgs, direct: (*call).directGet},

		{words: "INFO", checked: public, catalog: true, kind: jsapi.TypeAccountInfo, failed: bare, run: (*call).accountInfo},
		{words: "STREAM.INFO.", checked: bySubject, form: streamArg, kind: jsapi.TypeStreamInfo, failed: failedStreamInfo,
			run: (*call).streamInfo},
		{words: "STREAM.CREATE.", checked: forbidden, form: streamArg, catalog: true, kind: jsapi.TypeStreamCreate, failed: bare,
			run: (*call).streamCreate},
		{words: "STREAM.UPDATE.", checked: forbidden, form: streamArg, catalog: true, kind: jsapi.TypeStreamUpdate, failed: bare,
			run: (*call).streamUpdate},
		{words: "STREAM.DELETE.", checked: forbidden, form: streamArg, catalog: true, kind: jsapi.TypeStreamDelete, failed: success,
			run: (*call).streamDelete},
		{words: "STREAM.NAMES", checked: public, catalog: true, kind: jsapi.TypeStreamNames, failed: failedStreamNames,
			run: (*call).streamNames},
		{words: "STREAM.LIST", checked: public, catalog: true, kind: jsapi.TypeStreamList, failed: failedStreamList,
			run: (*call).streamList},
		{words: "STREAM.PURGE.", checked: bySubject, form: streamArg, kind: jsapi.TypeStreamPurge, failed: failedPurge,
			run: (*call).streamPurge},
		{words: "STREAM.MSG.GET.", checked: bySubject, form: streamArg, kind: jsapi.TypeMsgGet, failed: bare, run: (*call).msgGet},
		{words: "STREAM.MSG.DELETE.", checked: forbidden, form: streamArg, kind: jsapi.TypeMsgDelete, failed: success,
			run: (*call).msgDelete},

		{words: "CONSUMER.CREATE.", checked: bySubject, form: createArgs, kind: jsapi.TypeConsumerCreate, failed: bare,
			bodyFirst: (*call).decodeConsumer, run: (*call).consumerCreate},
		{words: "CONSUMER.DURABLE.CREATE.", checked: bySubject, form: consumerArgs, kind: jsapi.TypeConsumerCreate, failed: bare,
			bodyFirst: (*call).decodeConsumer, run: (*call).consumerCreate},
		{words: "CONSUMER.INFO.", checked: bySubject, form: consumerArgs, kind: jsapi.TypeConsumerInfo, failed: bare,
			bodyFirst: (*call).requireEmpty, run: (*call).consumerInfo},
		{words: "CONSUMER.NAMES.", checked: bySubject, form: streamArg, kind: jsapi.TypeConsumerNames, failed: failedConsumerNames,
			run: (*call).consumerNames},
		{words: "CONSUMER.LIST.", checked: bySubject, form: streamArg, kind: jsapi.TypeConsumerList, failed: failedConsumerList,
			run: (*call).consumerList},
		{words: "CONSUMER.DELETE.", checked: bySubject, form: consumerArgs, kind: jsapi.TypeConsumerDelete, failed: success,
			run: (*call).consumerDelete},

		{words: "STREAM.SNAPSHOT.", checked: forbidden, form: streamArg, kind: jsapi.TypeStreamSnapshot, failed: bare,
			run: (*call).snapshot},
		{words: "STREAM.RESTORE.", checked: forbidden, form: streamArg, catalog: true, kind: jsapi.TypeStreamRestore, failed: failedRestore,
			run: (*call).restore},
		{words: "STREAM.LEADER.STEPDOWN.", checked: forbidden, form: streamArg, kind: jsapi.TypeStreamStepDown, failed: success,
			clustered: true, run: (*call).streamStepDown},
		{words: "STREAM.PEER.REMOVE.", checked: forbidden, form: streamArg, catalog: true, kind: jsapi.TypeStreamRemovePeer, failed: success,
			clustered: true, run: (*call).streamPeerRemove},
		{words: "STREAM.PEER.EVACUATE.", checked: forbidden, form: streamArg, catalog: true, kind: jsapi.TypeStreamEvacuate, failed: success,
			clustered: true, run: (*call).streamPeerRemove},
		{words: "STREAM.CANCEL_MOVE.", checked: forbidden, form: streamArg, catalog: true, kind: jsapi.TypeStreamCancelMove, failed: bare,
			clustered: true, run: (*call).streamCancelMove},
		{words: "CONSUMER.LEADER.STEPDOWN.", checked: forbidden, form: consumerArgs, kind: jsapi.TypeConsumerStepDown, failed: success,
			clustered: true, run: (*call).consumerStepDown},
		{words: "CONSUMER.PEER.REMOVE.", checked: forbidden, form: consumerArgs, kind: jsapi.TypeConsumerRemove, failed: success,
			clustered: true, run: (*call).consumerPeerRemove},
		{words: "CONSUMER.PEER.EVACUATE.", checked: forbidden, form: consumerArgs, kind: jsapi.TypeConsumerEvacuate, failed: success,
			clustered: true, run: (*call).consumerPeerRemove},
		{words: "CONSUMER.PAUSE.", checked: bySubject, form: consumerArgs, kind: jsapi.TypeConsumerPause, failed: failedPause,
			run: (*call).consumerPause},
		{words: "CONSUMER.UNPIN.", checked: bySubject, form: consumerArgs, kind: jsapi.TypeConsumerUnpin, failed: bare,
			run: (*call).consumerUnpin},
		{words: "CONSUMER.RESET.", checked: bySubject, form: consumerArgs, kind: jsapi.TypeConsumerReset, failed: failedReset,
			direct: (*call).reset},

		{words: "MQTT.SESSION.LIST", checked: forbidden, stream: mqtt.StreamName, kind: jsapi.TypeMQTTSessions, failed: bare,
			run: (*call).mqttSessionList},
		{words: "MQTT.SESSION.DELETE", checked: forbidden, stream: mqtt.StreamName, kind: jsapi.TypeMQTTDelete, failed: bare,
			run: (*call).mqttSessionDelete},
		{words: "MQTT.RETAINED.LIST", checked: forbidden, stream: mqtt.StreamName, kind: jsapi.TypeMQTTRetained, failed: bare,
			run: (*call).mqttRetainedList},
		{words: "MQTT.RETAINED.DELETE", checked: forbidden, stream: mqtt.StreamName, kind: jsapi.TypeMQTTDelete, failed: bare,
			run: (*call).mqttRetainedDelete},
	}
}

// systemEndpoints returns the cluster administration endpoints of the system account.
func systemEndpoints() []endpoint {
	return []endpoint{
		{words: "META.LEADER.STEPDOWN", kind: jsapi.TypeMetaStepDown, failed: success, run: (*call).metaStepDown},
		{words: "META.RESCUE", kind: jsapi.TypeMetaRescue, failed: bare, run: (*call).metaRescue},
		{words: "META.RESCUE.PLAN", kind: jsapi.TypeRescuePlan, failed: bare, run: (*call).rescuePlan},
		{words: "SERVER.REMOVE", kind: jsapi.TypeMetaServerRemove, failed: success, run: (*call).serverRemove},
		{words: "SERVER.EVACUATE", kind: jsapi.TypeMetaServerEvac, failed: success, run: (*call).serverEvacuate},
		{words: "SERVER.DRAIN", kind: jsapi.TypePlacement, failed: bare, run: (*call).serverDrain},
		{words: "SERVER.UNDRAIN", kind: jsapi.TypePlacement, failed: bare, run: (*call).serverUndrain},
		{words: "META.REBALANCE.START", kind: jsapi.TypePlacement, failed: bare, run: (*call).rebalanceStart},
		{words: "META.REBALANCE.CANCEL", kind: jsapi.TypePlacement, failed: bare, run: (*call).rebalanceCancel},
		{words: "META.PLACEMENT", kind: jsapi.TypePlacement, failed: bare, run: (*call).placement},
		{words: "ACCOUNT.PURGE.", form: streamArg, kind: jsapi.TypeAccountPurge, failed: failedPurgeAccount,
			run: (*call).accountPurge},
		{words: "ACCOUNT.STREAM.MOVE.", form: consumerArgs, kind: jsapi.TypeStreamUpdate, failed: bare,
			run: (*call).accountStreamMove},
		{words: "ACCOUNT.STREAM.CANCEL_MOVE.", form: consumerArgs, kind: jsapi.TypeStreamCancelMove, failed: bare,
			run: (*call).accountStreamCancelMove},
	}
}

// table is never changed.
var table = allEndpoints()

func allEndpoints() []endpoint {
	all := endpoints()
	for _, e := range systemEndpoints() {
		e.system = true
		e.checked = forbidden
		e.catalog = true
		e.clustered = e.kind != jsapi.TypeAccountPurge
		all = append(all, e)
	}
	return all
}

var dot = []byte(".")

// find returns the row for the subject and its arguments.
func find(subject []byte) (*endpoint, arguments, bool) {
	rest, ok := bytes.CutPrefix(subject, []byte(prefix))
	if !ok || bytes.Contains(rest, []byte("..")) || bytes.HasSuffix(rest, dot) {
		return nil, arguments{}, false
	}
	for i := range table {
		e := &table[i]
		if e.form == noArgs {
			if string(rest) == e.words {
				return e, arguments{stream: []byte(e.stream)}, true
			}
			continue
		}
		tail, ok := bytes.CutPrefix(rest, []byte(e.words))
		if !ok || len(tail) == 0 {
			continue
		}
		if args, ok := e.form.parse(tail); ok {
			return e, args, true
		}
	}
	return nil, arguments{}, false
}

// parse splits the tokens that follow the words of an endpoint.
func (f form) parse(tail []byte) (arguments, bool) {
	stream, rest, more := bytes.Cut(tail, dot)
	switch f {
	case streamArg:
		return arguments{stream: stream}, !more
	case streamTailArgs:
		return arguments{stream: stream, tail: rest}, more
	}
	consumer, filter, filtered := bytes.Cut(rest, dot)
	args := arguments{stream: stream, consumer: consumer, tail: filter}
	switch f {
	case consumerArgs:
		return args, more && !filtered
	case createArgs:
		return args, true
	}
	return arguments{}, false
}
