// Package evidence defines what weirtest tells the property of deployments about a run: what the streams have stored and removed, what the
// servers have reported, and which connections between servers were up. No client can see all of that in time.
package evidence

import (
	"time"

	"weir/model/seqset"
)

// Stream names a stream. The site of the hub is "hub".
type Stream struct{ Site, Account, Name string }

// Queue is what an MQTT session, a shared subscription or the queue of a link holds, with the messages in flight. A shared subscription has
// no name.
type Queue struct {
	Name            string
	Messages, Bytes int
	Connected       bool
}

// Part is a kind of connection between servers.
type Part string

const (
	// Servers is up while all servers of a site run, and have routes to each other.
	Servers Part = "servers"
	// Link is up while each server of a leaf node has a link to the hub.
	Link Part = "link"
)

// Witness gets the events of a run, once each, when the first replica applies them. The servers wait for it, so it must not use them.
type Witness interface {
	// Created says that a stream exists. It comes again if the stream is restored or created anew.
	Created(s Stream)
	// Stored says that a stream has stored a message. The witness may keep the slices. The messages of a log entry precede its removals.
	// stamp is the timestamp of the message. It is earlier than the event if the entry has waited for a disk, a restart or a leader.
	Stored(s Stream, seq uint64, stamp time.Time, subject string, header, payload []byte)
	// Removed says that a stream has removed the messages from first to last, or only those among them that are in a set, unless that is nil.
	Removed(s Stream, first, last uint64, set *seqset.Set)
	// GaveUp says that a consumer has reached max_deliver for a message.
	GaveUp(s Stream, seq uint64)
	// Dropped says that the stream of the MQTT sessions has counted lost messages for a session or for the queue of a link. left
	// has all queues of the stream as they are after that step of the server.
	Dropped(s Stream, queue, reason string, count int, left []Queue)
	// Reached says that the servers of a site have counted a limit so many more times. It comes when a server ends, and on request.
	Reached(site, limit string, count int)
	// Connected says that a part of a site has gone down, or has come up.
	Connected(site string, part Part, up bool)
	// Carried says that one end of the link of a leaf node has sent bytes. The witness must not keep them.
	Carried(site string, toHub bool, data []byte)
}
