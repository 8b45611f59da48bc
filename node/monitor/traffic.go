package monitor

// Exchanged counts what has come in and gone out on one kind of connection.
type Exchanged struct {
	InMsgs, InBytes, OutMsgs, OutBytes uint64
}

// Add adds the counts of other.
func (e *Exchanged) Add(other Exchanged) {
	e.InMsgs += other.InMsgs
	e.InBytes += other.InBytes
	e.OutMsgs += other.OutMsgs
	e.OutBytes += other.OutBytes
}

func (e Exchanged) sent() volume     { return volume{e.OutMsgs, e.OutBytes} }
func (e Exchanged) received() volume { return volume{e.InMsgs, e.InBytes} }

// exchanged returns the traffic of a server with its clients, and on all connections.
func exchanged(server *Server, snapshot *Snapshot) (clients, all Exchanged) {
	t := &snapshot.Traffic
	clients = Exchanged{t.InMsgs, t.InBytes, t.OutMsgs, t.OutBytes}

	all = clients
	all.Add(server.RouteTraffic)
	for i := range snapshot.Tenants {
		all.Add(snapshot.Tenants[i].LeafTraffic)
	}
	return clients, all
}

// Dropped counts the connections of one kind that this server has closed because the other side read too slowly, or had fallen silent.
type Dropped struct {
	Slow, Stale uint64
}
