package console

import (
	"maps"
	"slices"

	"weir/node/monitor"
)

// leaders is what one server believes of the doubted streams, which are those that any server finds unavailable. The key is the checksum of
// a stream. The value names its leader, or is empty if this server finds the stream unavailable. A stream is missing if the server does not
// know it, or if its first election is under way.
//
// One server's belief proves little, because the server may be cut off, or may have missed that a leader has stepped down. Suppose that the
// route between n2 and n3 is broken, that n3 leads A, and that B has its two replicas on n2 and n3:
//
//	      A    B
//	n1    n3   n2    n1 has not learnt that n2 has stepped down
//	n2    ""   ""
//	n3    n3   ""
//
// A is served, because the server that leads it says so itself. It is unavailable only to the clients of n2. B is unavailable to the clients
// of all three servers, since the leader in which n1 believes denies it.
type leaders map[uint32]string

// denies reports whether the server itself finds a stream unavailable.
func (l leaders) denies(stream uint32) bool {
	leader, known := l[stream]
	return known && leader == ""
}

// leadersOf returns what this server believes of some streams. They are sorted.
func (v *inventory) leadersOf(doubted []uint32) leaders {
	believed := leaders{}
	for i := range v.streams {
		stream := &v.streams[i]
		sum := checksum(stream.AccountID, stream.Name)
		switch _, asked := slices.BinarySearch(doubted, sum); {
		case !asked:
		case v.unavailable(stream):
			believed[sum] = ""
		case stream.Leader != "":
			believed[sum] = stream.Leader
		case stream.ledElsewhere != "":
			believed[sum] = stream.ledElsewhere
		}
	}
	return believed
}

// deniesService reports whether a problem says that a stream cannot be used.
func deniesService(p *monitor.Problem) bool {
	return p.Stream != "" && (p.Kind == monitor.ProblemNoLeader || p.Kind == monitor.ProblemNoQuorum || p.Kind == monitor.ProblemLost)
}

// askForLeaders fills in the Leaders of all reports. It asks nobody while all is well.
func (c *Console) askForLeaders(own *Report, others []*Report) {
	doubted := map[uint32]bool{}
	for _, r := range append([]*Report{own}, others...) {
		r.Leaders = leaders{}
		for _, stream := range r.Sets[unavailableSet] {
			doubted[stream], r.Leaders[stream] = true, ""
		}
		for _, p := range r.Problems {
			if deniesService(&p) {
				doubted[checksum(p.Account, p.Stream)] = true
			}
		}
	}
	if len(doubted) == 0 {
		return
	}

	s := &selection{View: leadersView, Doubted: slices.Sorted(maps.Keys(doubted))}
	own.Leaders = c.report(s).Leaders
	var ways []way
	for _, r := range others {
		ways = append(ways, r.way)
	}
	for i, answer := range c.ask(ways, s) {
		if answer != nil { // the previous release sends no leaders
			maps.Copy(others[i].Leaders, answer.Leaders)
		}
	}
}

// servedStreams returns those doubted streams that a running server leads with a majority, each with that server.
func servedStreams(reports []*Report) leaders {
	served := leaders{}
	for _, r := range reports {
		for stream, leader := range r.Leaders {
			if leader == r.Server.Name {
				served[stream] = leader
			}
		}
	}
	return served
}

// unavailableThrough returns the doubted streams that the clients of one server cannot use, sorted. certain is false if those clients depend
// on a leader that has not confirmed its stream, so that they may lack further streams.
func unavailableThrough(r *Report, reports []*Report) (streams []uint32, certain bool) {
	certain = len(r.Leaders) > 0
	for stream, name := range r.Leaders {
		switch leader := reportOf(reports, name); {
		case name == "" || leader != nil && leader.Leaders.denies(stream):
			streams = append(streams, stream)
		case leader == nil || leader.Leaders[stream] == "":
			certain = false
		}
	}
	slices.Sort(streams)
	return streams, certain
}
