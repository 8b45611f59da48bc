package collector

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/node/internal/limits"
	"weir/node/monitor"
	"weir/node/multiraft"
)

// refusalLasts is how long a refusal for lack of storage counts although there is room again. A work queue at its limit has room at times,
// and still refuses most publishes.
const refusalLasts = 10 * time.Second

const makeRoom = "or remove messages that are backed up or no longer needed. Publishes then succeed again."

// refuses reports whether a storage limit refuses messages, and since when if that is known. A limit is seldom met to the byte, so the last
// refusal tells how much room is too little.
func (d *diagnosis) refuses(room multiraft.Room, last multiraft.Refusal) (since jsapi.Time, full bool) {
	refused := last.At != 0 && last.Room.Limit == room.Limit
	if age := d.monoAge(last.At); refused && age < refusalLasts {
		return d.ago(age), true
	}

	// One huge message does not make an empty stream full.
	noRoomMade := refused && room.Free <= last.Room.Free && room.Free < room.Limit/2
	return 0, room.Limit >= 0 && (room.Free <= 0 || noRoomMade)
}

// checkStorage reports the server and the account of a stream if they are full.
func (d *diagnosis) checkStorage(g *Group) {
	storage, serverOption, accountOption := "file", "max_file_store", "max_file"
	if g.Entry.Config.Storage == jsapi.MemoryStorage {
		storage, serverOption, accountOption = "memory", "max_memory_store", "max_mem"
	}

	if since, full := d.refuses(g.ServerRoom, g.Refusals.Server); full {
		remedy := "Raise " + serverOption + ", move streams to other servers, " + makeRoom
		if g.Entry.Config.Storage != jsapi.MemoryStorage {
			remedy += " If max_file_store is not set and you have freed disk space, reload the configuration or restart the server, " +
				"which computes the default again."
		}
		d.add(monitor.Problem{
			Kind: monitor.ProblemServerFull, Server: d.env.Self().Server.Name, Item: storage, Since: since,
			What:   fmt.Sprintf("the server is full: its streams have reached %s (%d bytes), so it refuses publishes", serverOption, g.ServerRoom.Limit),
			Remedy: remedy, Command: "nats server report jetstream",
		})
	}
	if since, full := d.refuses(g.AccountRoom, g.Refusals.Account); full {
		d.add(monitor.Problem{
			Kind: monitor.ProblemAccountFull, Account: g.Entry.Account, Item: storage, Since: since,
			What:   fmt.Sprintf("the account is full: its %s storage is used up, so publishes to streams such as %s are refused", storage, g.Entry.Name),
			Remedy: "Raise the account's " + accountOption + " and reload, or the limit in its JWT; " + makeRoom, Command: "nats stream report",
		})
	}
}

// checkStreamLimits reports a stream that refuses new messages in place of discarding old ones.
func (d *diagnosis) checkStreamLimits(g *Group) {
	config := g.Stream.Config()
	if config.Discard != jsapi.DiscardNew || config.Sealed {
		return
	}

	check := func(option string, room multiraft.Room, last multiraft.Refusal) {
		// A stream may be meant to hold just so many messages. With room for one it is a lock, which is full for as long as it is held.
		refused := last.At != 0 && (room.Limit != 1 || d.monoAge(last.At) < refusalLasts)
		if since, full := d.refuses(room, last); full && refused {
			d.add(monitor.Problem{
				Kind: monitor.ProblemStreamFull, Account: g.Entry.Account, Stream: g.Entry.Name, Item: option, Since: since,
				What:    fmt.Sprintf("the stream is full: it has reached %s (%d) and discards new messages, so publishes are refused", option, room.Limit),
				Remedy:  "Raise " + option + ", let the consumers of a work queue catch up, " + makeRoom,
				Command: monitor.ShellCommand("nats stream info", g.Entry.Name),
			})
		}
	}
	messages, bytes := multiraft.StreamRoom(g.Stream)
	check("max_msgs", messages, g.Refusals.Messages)
	check("max_bytes", bytes, g.Refusals.Bytes)
}

// checkEpisodes reports what the server has lately refused or dropped.
func (d *diagnosis) checkEpisodes() {
	for l := range limits.Limit(limits.Count) {
		episode := d.step.Limits.Episode(l)
		switch {
		case l.Harmless() || !episode.Lasts(d.moment.Mono):
		case l == limits.MQTTQueue && strings.HasPrefix(episode.Where[1], mqtt.LeafPrefix):
			d.addEpisode(episode, monitor.Problem{
				Kind: monitor.ProblemMQTTDrops, Account: episode.Where[0], Session: episode.Where[1],
				What: leafDrops, Remedy: enlargeQueue, Command: "weir mqtt sessions",
			})
		case l == limits.MQTTQueue:
			d.addEpisode(episode, monitor.Problem{
				Kind: monitor.ProblemMQTTDrops, Account: episode.Where[0], Session: episode.Where[1],
				What: "messages for MQTT sessions are dropped because too many wait, storage is short, or a clean session is closed as a slow consumer",
				Remedy: "Reconnect the device or let it read faster, or raise the limits for sessions (see weir help mqtt). " +
					keepSession + " " + endSession,
				Command: "weir mqtt sessions",
			})
		default:
			d.addEpisode(episode, monitor.Problem{
				Kind: monitor.ProblemLimit, Item: l.String(), What: "the limit " + l.String() + " is reached: " + l.Effect(),
				Remedy:  "First fix any problem with servers, disks or routes. Then look up " + l.String() + " in the manual.",
				Command: "weir help limits",
			})
		}
	}

	for r, episode := range d.refusals {
		d.addEpisode(episode, refusalProblems[r])
	}
	d.addEpisode(d.closed.tooMany, monitor.Problem{
		Kind: monitor.ProblemConnectionsFull, What: "clients are refused because the server or their account has reached max_connections",
		Remedy: "Raise max_connections and reload, or find the application that leaks connections.", Command: "nats server report connections",
	})
	d.addEpisode(d.closed.tooSlow, monitor.Problem{
		Kind: monitor.ProblemSlowConsumer, What: "clients that do not read fast enough are disconnected, and miss messages",
		Remedy: monitor.ProblemSlowConsumer.Remedy(),
	})
	if d.env.JetStream() != nil {
		d.addEpisode(d.env.RefusedCreations(), monitor.Problem{
			Kind: monitor.ProblemCreateRefused, What: "requests for streams or consumers are refused because a limit leaves no room for them",
			Remedy:  monitor.ProblemCreateRefused.Remedy(),
			Command: "nats account info",
		})
	}
}

// addEpisode adds a problem of this server while its episode lasts.
func (d *diagnosis) addEpisode(e limits.Episode, p monitor.Problem) {
	if !e.Lasts(d.moment.Mono) {
		return
	}

	latest := fmt.Sprintf("last %v ago", max(d.monoAge(e.Last), 0).Round(time.Second))
	if where := slices.DeleteFunc(e.Where[:], func(name string) bool { return name == "" }); len(where) > 0 {
		latest += " for " + strings.Join(where, " > ")
	}
	p.What += fmt.Sprintf(" (%s, %s)", english.Plural(int(e.Count), "time", ""), latest)
	p.Server = d.env.Self().Server.Name
	p.Since = d.ago(d.monoAge(e.First))
	d.add(p)
}
