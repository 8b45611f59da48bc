// Package limits makes the bounds of a server visible. Wherever one refuses, drops or holds back something without the client being told
// which, the code reports a Limit. Each report is counted for /metrics, and the log gets a line at most once a minute.
//
// The bounds themselves are constants or options of the packages that enforce them. docs/limits.md explains each Limit under its name.
package limits

import (
	"fmt"
	"strings"
	"time"
)

// Limit identifies a bound.
type Limit uint8

// The limits of core NATS, of JetStream and of MQTT.
const (
	AccountBacklog Limit = iota
	AccountBacklogFull
	RoutingDepth
	ServiceChain
	ServiceResponses
	ResponsePermissions
	TraceEvents
	PeerInterest
	Backpressure
	LargeMessages
	PeerWindow
	PeerFrame
	LeafSize
	GatewayReplies
	ShutdownReplies
	SystemRequests

	RequestQueue
	RequestBytes
	PendingWrites
	PendingReads
	DiskReads
	ForwardedMessages
	KeptRequests
	OrderedPositions
	AckPending
	NoWaitFetches
	DuplicateIDs
	TerminatedAdvisories
	DeletedDetails
	FollowerBacklog
	OriginRetention
	CaptureRefused
	HeldMessages

	MQTTQueue
	MQTTState
	MQTTSubscriptions
	MQTTPending
	MQTTDeferred
	MQTTSlowRoute
	MQTTRefused
	MQTTWill
	MQTTImports
	MQTTUndeliverable
	MQTTWindow
	MQTTDeparted
	MQTTPosts
	MQTTLinkFilters

	// Count is the number of limits.
	Count = iota
)

// descriptions say what happens at each limit, and what to do about it.
var descriptions = [Count]struct{ name, effect string }{
	AccountBacklog:      {"account_backlog", "consumers pause and publishers are slowed down while messages wait for very many subscriptions"},
	AccountBacklogFull:  {"account_backlog_full", "messages are dropped because too many wait for very many subscriptions"},
	RoutingDepth:        {"routing_depth", "a message is dropped because responses have caused further messages in a cycle; check the reply subjects"},
	ServiceChain:        {"service_chain", "a request is dropped because it passes too many service imports; check imports and mappings"},
	ServiceResponses:    {"service_responses", "the oldest open request to an imported service loses its response; lower response_threshold"},
	ResponsePermissions: {"response_permissions", "a client with allow_responses may no longer answer its oldest open request"},
	TraceEvents:         {"trace_events", "the report of a traced message is incomplete"},
	PeerInterest:        {"peer_interest", "another server has too many subscriptions, and some get no messages from this one"},
	Backpressure:        {"backpressure", "a connection is not read for a while because it sends faster than a stream, a route or a leaf connection takes"},
	LargeMessages:       {"large_messages", "a connection is not read for a while because other large messages take their share of the memory limit"},
	PeerWindow:          {"peer_window", "messages to another server are dropped because it does not keep up"},
	PeerFrame:           {"peer_frame", "a message is too large to be sent to another server"},
	LeafSize:            {"leaf_size", "a message or subscription is too large for a leaf connection"},
	GatewayReplies:      {"gateway_replies", "a response to a request from a supercluster may be lost because too many requests are open"},
	ShutdownReplies:     {"shutdown_replies", "responses for clients that move to another server are dropped"},
	SystemRequests:      {"system_requests", "requests on $SYS, or responses to those of the server, are refused because too many wait"},

	RequestQueue:         {"request_queue", "JetStream requests are refused with error 10023 because too many wait; raise request_queue_limit"},
	RequestBytes:         {"request_bytes", "JetStream requests are refused with error 10023 because too many wait for the disk or a majority"},
	PendingWrites:        {"pending_writes", "publishes and requests are refused with error 10167, and acks ignored, because storing falls behind"},
	PendingReads:         {"pending_reads", "reads are refused with error 10008 because too many wait for a majority"},
	DiskReads:            {"disk_reads", "gets of messages fail, and copying and schedules pause, because too many reads wait for the disk"},
	ForwardedMessages:    {"forwarded_messages", "publishes and requests are refused because too many wait for a leader, or wait too long"},
	KeptRequests:         {"kept_requests", "some pull requests, acks and reads would be lost with their leader, because too many are unanswered"},
	OrderedPositions:     {"ordered_positions", "further ordered consumers work, but their clients may have to replace them after a failover"},
	AckPending:           {"ack_pending", "a consumer delivers no new messages until some of its pending ones are acknowledged"},
	NoWaitFetches:        {"no_wait_fetches", "a fetch with no_wait may miss its own connection's publish or NAK; send fewer fetches at once"},
	DuplicateIDs:         {"duplicate_ids", "messages with an ID are refused with error 10023; shorten duplicate_window"},
	TerminatedAdvisories: {"terminated_advisories", "some unacknowledged messages were removed without a \"terminated\" advisory"},
	DeletedDetails:       {"deleted_details", "a stream's info lists only the first of its deleted messages"},
	FollowerBacklog:      {"follower_backlog", "replicas on this server fall behind their leaders because its disk does not keep up"},
	OriginRetention:      {"origin_retention", "messages were removed from an origin before a mirror or source had copied them; raise the origin's limits"},
	CaptureRefused:       {"capture_refused", "a stream has not stored a message that another stream republished or delivered to it, for the reason after its name"},
	HeldMessages:         {"held_messages", "messages without a PubAck are lost because too many wait for the end of `weir restore --missing`; stop their publishers"},

	MQTTQueue: {"mqtt_queue", "messages for an MQTT session are dropped because too many wait or storage is short; `weir mqtt sessions` lists them"},
	MQTTState: {"mqtt_state", "MQTT connects, subscriptions or publishes are refused because a queue or the storage is full, or the sessions are too large; " +
		"`weir mqtt sessions` lists them"},
	MQTTSubscriptions: {"mqtt_subscriptions", "an MQTT filter is refused, or misses messages at QoS 0, because of a limit on subscriptions"},
	MQTTPending:       {"mqtt_pending", "MQTT clients are not read because too much of what they have sent waits for the disk or a majority"},
	MQTTDeferred:      {"mqtt_deferred", "the oldest messages at QoS 0 for an MQTT client are dropped because too many wait behind its unacknowledged ones"},
	MQTTSlowRoute:     {"mqtt_slow_route", "the route to a server is so slow that its MQTT clients may get a message at QoS 0 after later ones"},
	MQTTRefused:       {"mqtt_refused", "a stream will never take a message of an MQTT client, so only subscribers get it; correct the stream or the device"},
	MQTTWill:          {"mqtt_will", "the will of an MQTT client has reached the MQTT sessions, but streams or NATS subscribers may lack it"},
	MQTTImports:       {"mqtt_imports", "MQTT messages from another account or a leaf connection are not queued or retained, because the sessions lack room or a leader"},
	MQTTUndeliverable: {"mqtt_undeliverable", "a message is withheld from an MQTT client because it exceeds its maximum packet size, or its subject is no topic"},
	MQTTWindow: {"mqtt_window", "an MQTT client gets no more messages until it acknowledges some; " +
		"if it waits for a batch, raise max_ack_pending_bytes or max_ack_pending; if it ignores a topic that it no longer wants, unsubscribe it"},
	MQTTDeparted: {"mqtt_departed", "messages of MQTT clients that have hung up before CONNACK are dropped because too many wait for a leader"},
	MQTTPosts:    {"mqtt_posts", "publishes of NATS clients to $MQTT.msgs or $MQTT.rmsgs get no PubAck, because the sessions lack a leader or are too slow; see /healthz"},
	MQTTLinkFilters: {"mqtt_link_filters", "a leaf connection has too many MQTT filters to name each, so it asks for wider ones, " +
		"and carries and queues messages that nobody here wants; deny those topics on the link, or let devices subscribe with wildcards"},
}

// String returns the name that the log, /metrics and the manual use.
func (l Limit) String() string { return descriptions[l].name }

// Effect says what happens at the limit.
func (l Limit) Effect() string { return descriptions[l].effect }

// Harmless reports whether the limit only slows clients down, shortens a report or is the user's choice, so that reaching it is no problem.
func (l Limit) Harmless() bool {
	switch l {
	case AccountBacklog, Backpressure, LargeMessages, TraceEvents, TerminatedAdvisories, DeletedDetails, FollowerBacklog, KeptRequests,
		OrderedPositions, OriginRetention, MQTTPending, MQTTSlowRoute, MQTTWindow:
		return true
	default:
		return false
	}
}

// logInterval is the shortest time between two lines about one limit.
const logInterval = time.Minute

// Recorder counts how often each limit was reached. The zero value is ready to use.
type Recorder struct {
	counts   [Count]uint64
	episodes [Count]Episode
	// quietUntil is the monotonic time before which a limit is not logged again.
	quietUntil [Count]int64
}

// Reached counts an occurrence at a monotonic time, and returns the line for the log, or "" if the last one is too recent. where names
// what is affected, from the account down. Nothing is allocated unless a line is due.
func (r *Recorder) Reached(l Limit, now int64, where ...string) (line string) {
	r.Note(l, now, where...)
	if r.counts[l] > 1 && now < r.quietUntil[l] {
		return ""
	}
	r.quietUntil[l] = now + int64(logInterval)
	place := ""
	if len(where) > 0 {
		place = fmt.Sprintf(" for %.512q", strings.Join(where, " > ")) // clients choose names, so they are quoted
	}
	return fmt.Sprintf("Limit %s reached%s (count %d): %s; see `weir help limits`", l, place, r.counts[l], descriptions[l].effect)
}

// Note counts an occurrence that the caller logs in its own words.
func (r *Recorder) Note(l Limit, now int64, where ...string) {
	r.counts[l]++
	r.episodes[l].Note(now, where...)
}

// Episode returns the latest occurrences of a limit.
func (r *Recorder) Episode(l Limit) Episode { return r.episodes[l] }

// Total returns how often a limit was reached.
func (r *Recorder) Total(l Limit) uint64 { return r.counts[l] }
