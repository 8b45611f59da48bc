//go:build unix

package bench

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// The names of the rows.
const (
	publishAsync   = "publish-async"
	publishSync1   = "publish-sync-1"
	publishSync16  = "publish-sync-16"
	publishSync64  = "publish-sync-64"
	syncP99        = "publish-sync-1-p99"
	ackSync16      = "ack-sync-16"
	bareAppend     = "fdatasync-loop"
	bareFilled     = "fdatasync-loop-filled"
	consume        = "consume"
	fetch          = "fetch-100"
	kvGet          = "kv-get"
	core0          = "core-publish-0"
	core1          = "core-publish-1"
	core8          = "core-publish-8"
	core44         = "core-publish-4x4"
	requests16     = "core-request-16"
	restart        = "restart"
	restartStopped = "restart-stopped"
	restartKilled  = "restart-killed"
	memory         = "memory-per-message"
	kvPut          = "kv-put"
	kvPut16        = "kv-put-16"
	failover       = "failover"
	nextDelivery   = "failover-delivery"
	streams        = "streams"
	streamsCreate  = "streams-create"
	streamsIdle    = "streams-idle"
	streamsFrames  = "streams-frames"
	fewFrames      = "streams-frames-few"
	streamsRestart = "streams-restart"
	catchUp        = "catch-up"
	catchUpBefore  = "catch-up-publish-before"
	catchUpDuring  = "catch-up-publish"
	publishBatch   = "publish-batch-500"
	workQueue      = "work-queue"
	sourcing       = "sourcing"
	filters        = "filters"
	filterLiteral  = "filter-literal"
	filterWildcard = "filter-wildcard"
	filterMany     = "filter-100"
	filterNone     = "filter-none"
	deliverAll     = "deliver-all"
	deliverRare    = "deliver-1-in-10000"
	manyKeys       = "many-keys"
	watchFirst     = "watch-first-value"
	purgeHalf      = "purge-half"
	archived       = "archive"
	backupRow      = "backup"
	restoreRow     = "restore"
	restartMemory  = "restart-resident"
	largeStream    = "large-stream"
	largePeak      = "large-stream-peak"
	largeRestart   = "large-stream-restart"
	largeResident  = "large-stream-resident"
	largeDisk      = "large-stream-disk"
	diskUse        = "disk"
	diskOne        = "disk-one-message"
	diskPurged     = "disk-purged"
	diskQueues     = "disk-work-queues"
	diskLimited    = "disk-max-bytes"
	diskCompressed = "disk-compressed"
	replay         = "replay"
	delivery       = "delivery"
	deliveryMedian = "delivery-median"
	deliveryP99    = "delivery-p99"
	floorMedian    = "delivery-floor-median"
	floorP99       = "delivery-floor-p99"
	deliverySteal  = "delivery-steal-time"
	floorSteal     = "delivery-floor-steal-time"
)

// work is one benchmark workload.
type work struct {
	name       string
	about      string
	drive      func(*trial) (sample, error)
	load       *load    // if not nil, it takes the place of drive
	always     bool     // also on the reference with sync always
	unsynced   bool     // syncs play no part in it, so it is not measured on Weir with unsafe_ack_before_sync
	once       bool     // a round is long, so there is only one unless Options.RepeatLong is set
	slowPeer   bool     // the reference takes many times as long as Weir, so its rounds are not limited by Weir's
	payloadMax int      // max_payload that it needs, if that is above the default
	env        []string // added to the environment of the servers
	mqtt       bool     // its clients speak MQTT, so it is also measured on Mosquitto
	hub        bool     // its server accepts leaf nodes
	weirOnly   bool     // the reference server cannot do it
	worst      bool     // also report the slowest round of Weir

	plainSockets bool // some of its clients cannot use TLS
}

var clientWindowWork = work{
	name: "publish-async-4000", about: "asynchronous publish, 4,000 in flight as nats.go allows by default, 128 B", drive: drivePublishClientWindow,
}

var works = []work{
	{name: publishAsync, about: "asynchronous publish, 500 in flight, 128 B", drive: drivePublishAsync, always: true},
	clientWindowWork,
	large4K.work(),
	large64K.work(),
	{name: "publish-async-64k-s2", about: "the same with JSON log lines, to a stream with compression; bytes written", drive: drivePublishCompressed},
	large1M.work(),
	large16M.work(),
	{name: publishSync1, about: "synchronous publish, one client; and bare loops of write and fdatasync beside it", drive: drivePublishSync1, always: true},
	{name: publishSync16, about: "synchronous publish, 16 clients", drive: drivePublishSync16, always: true},
	{name: publishSync64, about: "synchronous publish, 64 clients", drive: drivePublishSync64, always: true},
	{name: kvPut16, about: "KV put, 16 clients", drive: driveKVPut16, always: true},
	{name: ackSync16, about: "confirmed acks, 16 clients of one consumer", drive: driveAckSync16, always: true},
	{name: consume, about: "pull consumer, each message acked", drive: driveConsume},
	{name: fetch, about: "fetch by 100, each message acked", drive: driveFetch},
	{name: kvGet, about: "KV get, one client", drive: driveKVGet},
	{name: core0, about: "core publish, no subscriber", drive: driveCore0, unsynced: true},
	{name: core1, about: "core publish, one subscriber", drive: driveCore1, unsynced: true},
	{name: core8, about: "core publish, one client and eight subscribers", drive: driveCore8, unsynced: true},
	{name: core44, about: "core publish, four clients and a subscriber for each", drive: driveCore44, unsynced: true},
	{name: "core-request-1", about: "request and reply, one client", drive: requests{clients: 1, responders: 1}.drive, unsynced: true},
	{name: requests16, about: "request and reply, 16 clients", drive: requests{clients: clients, responders: 4}.drive, unsynced: true},
	{name: restart, about: "start with many messages stored, and the memory they take", drive: driveRestart, unsynced: true, once: true},
	{name: largeStream, about: "ten times as many messages, on 1,000 subjects: memory, disk and the start", drive: driveLargeStream, once: true, unsynced: true},
	{name: diskUse, about: "disk with one message, and a minute after 200 MB were published and purged", drive: driveDisk, once: true, unsynced: true},
	{name: diskQueues, about: "disk a minute after 200 MB have passed through 60 work queues", drive: driveDiskQueues, once: true, unsynced: true},
	{name: diskLimited, about: "the most disk that a stream with max_bytes of 128 MB takes, if it is free", drive: driveDiskLimited, once: true, unsynced: true},
	{name: diskCompressed, about: "disk for 144 MB of JSON log lines with compression", drive: driveDiskCompressed, once: true, unsynced: true},
	{name: replay, about: "an ordered consumer reads a stream after a restart", drive: driveReplay},
	{name: delivery, about: "time from publish to delivery at 5,000 messages a second; and the floor, that of a bare server which only syncs", drive: driveDelivery},
	{name: publishBatch, about: "atomic batches of 500 messages, one client", drive: drivePublishBatch, always: true},
	{name: workQueue, about: "messages through a work queue, from publish until they are acked and gone", drive: driveWorkQueue},
	{name: sourcing, about: "a stream gathers all messages of another one", drive: driveSourcing, once: true},
	{name: filters, about: "consumers with filters on many messages and a tenth as many subjects: to make them, and 100 messages of them", once: true,
		drive: driveFilters, unsynced: true},
	{name: manyKeys, about: "a bucket with many keys: the first value of a watch, and a purge of half of them", drive: driveManyKeys, once: true},
	{name: archived, about: "backup and restore of a stream with messages of 1000 bytes", drive: driveArchive, once: true},
}

// clusterWorks are measured on three servers with as many replicas of each stream.
var clusterWorks = []work{
	{name: publishAsync, about: "asynchronous publish, 500 in flight, 128 B", drive: drivePublishAsync, always: true},
	clientWindowWork,
	large4K.work(),
	large64K.work(),
	{name: publishSync1, about: "synchronous publish, one client", drive: drivePublishSync1, always: true},
	{name: publishSync16, about: "synchronous publish, 16 clients", drive: drivePublishSync16, always: true},
	{name: kvPut, about: "KV put, one client", drive: driveKVPut, always: true, worst: true},
	{name: kvPut16, about: "KV put, 16 clients", drive: driveKVPut16, always: true},
	{name: kvGet, about: "KV get, one client; linearizable against a read of any replica", drive: driveKVGet},
	{name: "kv-get-follower", about: "KV get, one client, which is connected to a follower", drive: followerGets{}.drive},
	{name: "kv-get-follower-writer", about: "the same, while a client of the leader puts", drive: followerGets{besideWriter: true}.drive},
	{name: ackSync16, about: "confirmed acks, 16 clients of one consumer", drive: driveAckSync16, always: true},
	{name: consume, about: "pull consumer, each message acked", drive: driveConsume},
	{name: fetch, about: "fetch by 100, each message acked", drive: driveFetch},
	{name: failover, about: "time from killing the stream's leader to the next PubAck and delivery", drive: driveFailover, once: true, slowPeer: true},
	{name: streams, about: "many streams with one consumer each: to make them, at rest, and a server that starts with all of them", drive: driveStreams, once: true,
		slowPeer: true},
	{name: catchUp, about: "a follower that missed many messages, while publishing goes on", drive: driveCatchUp, once: true},
	limitedWork,
	mqttQoS1Work,
}

// ReplicasOfClusters is how many servers the works on a cluster are measured on.
const ReplicasOfClusters = 3

func worksOf(replicas int) []work {
	if replicas == 1 {
		return slices.Concat(works, windowWorks, groupCommitWorks, spreadWorks, loadWorks, applicationWorks, bulkWorks, sustainedWorks, fleetWorks, mqttWorks, siteWorks)
	}
	return slices.Concat(clusterWorks, windowWorks, groupCommitWorks, spreadWorks, loadWorks, applicationWorks, bulkWorks, sustainedWorks, fleetWorks)
}

// Works returns a line for each work with so many replicas: its name and what it does.
func Works(replicas int) []string {
	var lines []string
	for _, w := range worksOf(replicas) {
		lines = append(lines, fmt.Sprintf("%-23s %s", w.name, w.about))
	}
	return lines
}

// choose returns the works that match any of the patterns, in the order of the table, and all for none.
func choose(patterns []string, works []work) ([]work, error) {
	if len(patterns) == 0 {
		return works, nil
	}
	matches := func(pattern string, w work) bool {
		matched, _ := path.Match(pattern, w.name) // a malformed pattern matches nothing
		return matched
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(works, func(w work) bool { return matches(pattern, w) }) {
			var all []string
			for _, w := range works {
				all = append(all, w.name)
			}
			return nil, fmt.Errorf("no work is called %q; there are: %s", pattern, strings.Join(all, ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(works), func(w work) bool {
		return !slices.ContainsFunc(patterns, func(pattern string) bool { return matches(pattern, w) })
	}), nil
}
