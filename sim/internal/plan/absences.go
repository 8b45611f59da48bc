package plan

// absencesPerMille is the share of cluster plans, per mille, in which a server repeatedly leaves and returns while streams are deleted and
// recreated. Its disk and the messages in flight to it then refer to deleted streams.
const absencesPerMille = 250

// Bounds of how long the server comes and goes, in election timeouts, and of one absence.
const (
	absencesTermsMin, absencesTermsMax = 10, 25
	absenceTermsMin, absenceTermsMax   = 1, 4
)

// drawAbsences adds this scenario to a cluster plan: the server is repeatedly partitioned or restarted while a client of another server
// creates and deletes a series of streams, each twice.
func (g *generator) drawAbsences() {
	r := g.rand("returns")
	if !g.draws(r, familyAbsences, absencesPerMille) || g.Porcupine || g.Clients >= ClientsMax {
		return
	}
	client := g.Clients
	g.Clients++
	g.Streams[0].Replicas = max(g.Streams[0].Replicas, 3)
	victim := uint64(1) << ((client + 1 + r.Below(g.Nodes-1)) % g.Nodes)
	term := g.Cluster.TickMillis * int64(g.Cluster.ElectionTicks)
	from := 3*term + formedMillis + int64(r.Below(int(max(g.HealMillis/2, 1))))
	end := from + term*int64(r.Between(absencesTermsMin, absencesTermsMax))
	crashes := r.Chance(300)
	if !crashes && r.Chance(600) {
		g.useLeases() // the server may hold one for a stream that is deleted without it
	}
	requestMicros := g.Disk.SyncMinMicros + g.Disk.SyncMeanMicros + g.Net.LatencyMeanMicros + g.Cluster.LatencyMeanMicros
	for at := from; at < end; {
		// The absence begins during the short life of a stream.
		if len(g.Ops) < OpsMax {
			born := max(at-requestMicros*int64(r.Between(10, 30))/1000, 0)
			g.Ops = append(g.Ops, Op{AtMillis: born, Client: client, Kind: OpScratch, N: r.Between(0, 3)})
		}

		away := int64(r.Between(int(absenceTermsMin*term), int(absenceTermsMax*term)))
		f := Fault{AtMillis: at, Kind: FaultPartition, Nodes: victim, DurMillis: away, On: ShapeBoth, Hold: r.Chance(300)}
		if crashes {
			f = Fault{AtMillis: at, Kind: FaultCrash, Nodes: victim, DurMillis: away, Disk: "keep-all"}
		}
		g.Faults = append(g.Faults, f)
		at += away + int64(r.Between(int(term/2), int(2*term)))
		g.HealMillis = max(g.HealMillis, at)
	}
	for at := from; at < end && len(g.Ops) < OpsMax; at += 4 * term {
		g.Ops = append(g.Ops, Op{AtMillis: at, Client: client, Kind: OpScratch, N: r.Between(0, 3)})
	}
	SortByTime(g.Plan)
}
