package console

import (
	"slices"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// object names a consumer, a stream or an account. The zero value stands for the server.
type object struct{ account, stream, consumer string }

// subjectOf names a subject of a stream.
type subjectOf struct {
	stream  object
	subject string
}

// inventory is all that a server knows at one moment, other than its connections and sessions. It is not modified once it is taken.
type inventory struct {
	server       Server
	serverDetail *Detail
	cluster      string
	members      []monitor.ServerVersions
	placement    *jsapi.PlacementReport

	problems []monitor.Problem
	// troubles has the kind of the first problem of each object.
	troubles map[object]monitor.ProblemKind
	// unheard names the servers that seem down, and routed those to which there is a route, sorted.
	unheard, routed []string
	// withoutQuorum has the streams that are led here, but cannot commit.
	withoutQuorum map[object]bool
	// unread has the dead-letter subjects that are a problem, because they hold messages that nothing reads.
	unread map[subjectOf]bool

	accounts []Account
	// streams has all of the catalog, and places their indexes. consumers has those of the streams that are led here.
	streams   []Stream
	places    map[object]int
	consumers []Consumer
	// unknownConsumers are those of the replicas here that have no leader.
	unknownConsumers []Consumer
}

// currentInventory returns a recent inventory. One from before a route has opened or closed does not count as recent, because it would blame
// a server that is back.
func (c *Console) currentInventory() *inventory {
	v := c.inventory.get(c.env.Now, c.takeInventory)
	if slices.Equal(v.routed, routedServers(c.env.Source.Server().Routes)) {
		return v
	}
	c.inventory.expire()
	return c.inventory.get(c.env.Now, c.takeInventory)
}

func routedServers(routes []monitor.Route) (names []string) {
	for _, route := range routes {
		names = append(names, route.RemoteName)
	}
	slices.Sort(names)
	return names
}

func (c *Console) takeInventory() *inventory {
	server := c.env.Source.Server()
	snapshot := c.env.Source.Snapshot(monitor.Want{Usage: true, Streams: true, Consumers: true, Placement: true, Catalog: true})
	v := &inventory{
		server: describeServer(&server, &snapshot, c.env.FreeBytes), serverDetail: serverDetail(&server, &snapshot),
		cluster: server.Cluster.Name, members: snapshot.Versions.Servers,
		problems: c.env.Problems(), troubles: map[object]monitor.ProblemKind{}, unread: map[subjectOf]bool{},
		withoutQuorum: map[object]bool{},
		streams:       make([]Stream, 0, len(snapshot.Catalog)), places: make(map[object]int, len(snapshot.Catalog)),
	}
	if snapshot.Cluster != nil {
		v.placement = snapshot.Cluster.Placement
	}

	v.unheard, v.routed = unheard(v.problems), routedServers(server.Routes)
	for _, p := range v.problems {
		if p.Server == server.Name {
			v.server.Status = "trouble"
		}
		of := object{p.Account, asJSON(p.Stream), asJSON(p.Consumer)}
		if v.troubles[of] == "" {
			v.troubles[of] = p.Kind
		}
		if p.Kind == monitor.ProblemNoQuorum {
			v.withoutQuorum[of] = true
		}
		if p.Kind == monitor.ProblemDeadLetters {
			v.unread[subjectOf{of, p.Item}] = true
		}
	}
	v.server.addHealth(c.env.Health())

	accountName := server.Trust.AccountNames()
	v.addAccounts(&snapshot, accountName, &c.history)
	for i := range snapshot.Catalog {
		v.addStream(&snapshot.Catalog[i], accountName)
	}
	if j := snapshot.JetStream; j != nil {
		v.consumers = make([]Consumer, 0, j.ConsumersLed)
		for _, a := range j.Accounts {
			for i := range a.Streams {
				v.addReplica(a.Name, &a.Streams[i], &c.history)
			}
		}
	}
	return v
}

// stream returns a stream of the catalog, or nil.
func (v *inventory) stream(account, name string) *Stream {
	if i, found := v.places[object{account: account, stream: name}]; found {
		return &v.streams[i]
	}
	return nil
}
