//go:build unix

package bench

import (
	"fmt"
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
)

// work is one benchmark workload.
type work struct {
	name       string
	about      string
	drive      func(*trial) (sample, error)
	always     bool              // also on the reference with sync always
	unsynced   bool              // syncs play no part in it, so it is not measured on Weir with sync_interval
	once       bool              // one round is enough, and long
	payloadMax int               // max_payload that it needs, if that is above the default
	env        []string          // added to the environment of the servers
	mqtt       bool              // its clients speak MQTT, so it is also measured on Mosquitto
	worst      bool              // also report the slowest round of Weir
	targets    map[string]string // Weir's target, by row
}

var works = []work{
	{name: publishAsync, about: "asynchronous publish, 500 in flight, 128 B", drive: drivePublishAsync, always: true,
		targets: map[string]string{publishAsync: ">= 1.6, always >= 30"}},
	large4K.work(">= 1.2", "", ""),
	large64K.work(">= 1.0, bare >= 0.8", "<= 1.2", ""),
	large1M.work(">= 1.0, bare >= 0.8", "<= 1.2", ""),
	large16M.work("", "<= 1.2", "< 4"),
	{name: publishSync1, about: "synchronous publish, one client; and bare loops of write and fdatasync beside it", drive: drivePublishSync1, always: true,
		targets: map[string]string{publishSync1: "always >= 1.3, bare >= 0.79", syncP99: "always >= 1.0"}},
	{name: publishSync16, about: "synchronous publish, 16 clients", drive: drivePublishSync16, always: true,
		targets: map[string]string{publishSync16: ">= 0.8, always >= 4"}},
	{name: publishSync64, about: "synchronous publish, 64 clients", drive: drivePublishSync64, always: true,
		targets: map[string]string{publishSync64: ">= 1.0"}},
	{name: kvPut16, about: "KV put, 16 clients", drive: driveKVPut16, always: true, targets: map[string]string{kvPut16: ">= 0.8"}},
	{name: ackSync16, about: "confirmed acks, 16 clients of one consumer", drive: driveAckSync16, always: true},
	{name: consume, about: "pull consumer, each message acked", drive: driveConsume,
		targets: map[string]string{consume: ">= 1.0"}},
	{name: fetch, about: "fetch by 100, each message acked", drive: driveFetch,
		targets: map[string]string{fetch: ">= 1.0"}},
	{name: kvGet, about: "KV get, one client", drive: driveKVGet, targets: map[string]string{kvGet: ">= 1.0"}},
	{name: core0, about: "core publish, no subscriber", drive: driveCore0, unsynced: true, targets: map[string]string{core0: ">= 0.7"}},
	{name: core1, about: "core publish, one subscriber", drive: driveCore1, unsynced: true, targets: map[string]string{core1: ">= 0.7"}},
	{name: core8, about: "core publish, one client and eight subscribers", drive: driveCore8, unsynced: true, targets: map[string]string{core8: ">= 1.0"}},
	{name: core44, about: "core publish, four clients and a subscriber for each", drive: driveCore44, unsynced: true, targets: map[string]string{core44: ">= 1.0"}},
	{name: requests16, about: "request and reply, 16 clients", drive: driveRequests16, unsynced: true, targets: map[string]string{requests16: ">= 1.0"}},
	{name: restart, about: "start with many messages stored, and the memory they take", drive: driveRestart, unsynced: true, once: true,
		targets: map[string]string{restartStopped: "< 1000 ms", restartKilled: "< 1000 ms", memory: "< 50 B"}},
	{name: largeStream, about: "ten times as many messages, on 1,000 subjects: memory, disk and the start", drive: driveLargeStream, once: true, unsynced: true,
		targets: map[string]string{largePeak: "<= 250 MB", largeResident: ">= 0.67"}},
	{name: diskUse, about: "disk with one message, and a minute after 200 MB were published and purged", drive: driveDisk, once: true, unsynced: true,
		targets: map[string]string{diskOne: "<= 16 MB", diskPurged: "<= 48 MB"}},
	{name: diskQueues, about: "disk a minute after 200 MB have passed through 60 work queues", drive: driveDiskQueues, once: true, unsynced: true,
		targets: map[string]string{diskQueues: "<= 48 MB"}},
	{name: diskLimited, about: "the most disk that a stream with max_bytes of 128 MB takes, if it is free", drive: driveDiskLimited, once: true, unsynced: true},
	{name: diskCompressed, about: "disk for 144 MB of JSON log lines with compression", drive: driveDiskCompressed, once: true, unsynced: true,
		targets: map[string]string{diskCompressed: ">= 0.77"}},
	{name: replay, about: "an ordered consumer reads a stream after a restart", drive: driveReplay, targets: map[string]string{replay: ">= 1.2"}},
	{name: delivery, about: "time from publish to delivery at 5,000 messages a second", drive: driveDelivery,
		targets: map[string]string{deliveryP99: ">= 0.67"}},
	{name: publishBatch, about: "atomic batches of 500 messages, one client", drive: drivePublishBatch, always: true,
		targets: map[string]string{publishBatch: ">= 1.5"}},
	{name: workQueue, about: "messages through a work queue, from publish until they are acked and gone", drive: driveWorkQueue,
		targets: map[string]string{workQueue: ">= 1.0"}},
	{name: sourcing, about: "a stream gathers all messages of another one", drive: driveSourcing, once: true,
		targets: map[string]string{sourcing: ">= 1.0"}},
	{name: filters, about: "consumers with filters on many messages and a tenth as many subjects: to make them, and 100 messages of them", once: true,
		drive: driveFilters, unsynced: true,
		targets: map[string]string{
			filterLiteral: "< 50 ms", filterWildcard: "< 50 ms", filterMany: "< 50 ms", deliverRare: ">= half of all",
		}},
	{name: manyKeys, about: "a bucket with many keys: the first value of a watch, and a purge of half of them", drive: driveManyKeys, once: true,
		targets: map[string]string{watchFirst: "< 1000 ms", purgeHalf: "< 1000 ms"}},
	{name: archived, about: "backup and restore of a stream with messages of 1000 bytes", drive: driveArchive, once: true,
		targets: map[string]string{backupRow: ">= 1.0", restoreRow: ">= 1.0"}},
}

// clusterWorks are measured on three servers with as many replicas of each stream.
var clusterWorks = []work{
	{name: publishAsync, about: "asynchronous publish, 500 in flight, 128 B", drive: drivePublishAsync, always: true,
		targets: map[string]string{publishAsync: ">= 1.2, always >= 2"}},
	large64K.work(">= 1.0", "", ""),
	{name: publishSync1, about: "synchronous publish, one client", drive: drivePublishSync1, always: true,
		targets: map[string]string{publishSync1: "always >= 2"}},
	{name: publishSync16, about: "synchronous publish, 16 clients", drive: drivePublishSync16, always: true,
		targets: map[string]string{publishSync16: "always >= 4"}},
	{name: kvPut, about: "KV put, one client", drive: driveKVPut, always: true, worst: true,
		targets: map[string]string{kvPut: "always >= 2", kvPut + worstSuffix: "always >= 1.5"}},
	{name: kvPut16, about: "KV put, 16 clients", drive: driveKVPut16, always: true, targets: map[string]string{kvPut16: "always >= 4"}},
	{name: kvGet, about: "KV get, one client; linearizable against a read of any replica", drive: driveKVGet,
		targets: map[string]string{kvGet: ">= 0.5"}},
	{name: ackSync16, about: "confirmed acks, 16 clients of one consumer", drive: driveAckSync16, always: true},
	{name: consume, about: "pull consumer, each message acked", drive: driveConsume, targets: map[string]string{consume: ">= 1.0"}},
	{name: fetch, about: "fetch by 100, each message acked", drive: driveFetch, targets: map[string]string{fetch: ">= 1.0"}},
	{name: failover, about: "time without an acknowledgement after the stream's leader is killed", drive: driveFailover, once: true,
		targets: map[string]string{failover: "< 2000 ms, >= 2"}},
	{name: streams, about: "many streams with one consumer each: to make them, at rest, and a server that starts with all of them", drive: driveStreams, once: true,
		targets: map[string]string{
			streamsCreate: ">= 1.0", streamsIdle: "< 3 % of a core", streamsFrames: "<= with few", streamsRestart: "< 5000 ms",
		}},
	{name: catchUp, about: "a follower that missed many messages, while publishing goes on", drive: driveCatchUp, once: true,
		targets: map[string]string{catchUp: "> 100 MB/s", catchUpDuring: ">= half of before"}},
	limitedWork,
}

// ReplicasOfClusters is how many servers the works on a cluster are measured on.
const ReplicasOfClusters = 3

func worksOf(replicas int) []work {
	if replicas == 1 {
		return slices.Concat(works, applicationWorks, mqttWorks)
	}
	return slices.Concat(clusterWorks, applicationWorks)
}

// Works returns a line for each work with so many replicas: its name and what it does.
func Works(replicas int) []string {
	var lines []string
	for _, w := range worksOf(replicas) {
		lines = append(lines, fmt.Sprintf("%-22s %s", w.name, w.about))
	}
	return lines
}

// choose returns the works of the given names in the order of the table, all for none.
func choose(names []string, works []work) ([]work, error) {
	if len(names) == 0 {
		return works, nil
	}
	var chosen []work
	for _, w := range works {
		for _, name := range names {
			if w.name == name {
				chosen = append(chosen, w)
				break
			}
		}
	}
	for _, name := range names {
		known := false
		for _, w := range works {
			known = known || w.name == name
		}
		if !known {
			var all []string
			for _, w := range works {
				all = append(all, w.name)
			}
			return nil, fmt.Errorf("no work is called %q; there are: %s", name, strings.Join(all, ", "))
		}
	}
	return chosen, nil
}
