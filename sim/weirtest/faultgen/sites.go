package faultgen

import (
	"time"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
)

// sites are the leaf nodes and leaf clusters of a hub.
type sites []site

type site struct {
	name    string
	servers int
}

func sitesOf(options []weirtest.Option) (all sites) {
	for name, servers := range weirtest.Sites(options...) {
		all = append(all, site{name, max(servers, 1)}) // Start explains a wrong number
	}
	return all
}

// siteFault is what a fault turns into when it goes to a site.
type siteFault string

const (
	cutLink     siteFault = "the link breaks"
	stallLink   siteFault = "the link holds back its traffic"
	thinLink    siteFault = "the site's network is slow"
	sameKind    siteFault = "the site suffers what the hub would have"
	gracefulEnd siteFault = "the site is shut down"
)

// siteFaults is part of the format of failure files, like the tables of drawAim.
var siteFaults = rapid.SampledFrom([]siteFault{cutLink, stallLink, sameKind, sameKind, cutLink, sameKind, gracefulEnd, thinLink})

// A thin link is like a poor mobile connection.
const (
	thinBitsPerSecond = 256_000
	thinDelay         = 300 * time.Millisecond
)

// drawPlace takes a fault of the hub, and half of the time moves it to a site or to its link. Without sites it draws nothing.
func (all sites) drawPlace(t *rapid.T, f weirtest.Fault) weirtest.Fault {
	if len(all) == 0 {
		return f
	}
	// Everything is drawn whether it is needed or not, as in drawAim.
	moves := rapid.Bool().Draw(t, "at a site") // rapid shrinks towards the hub
	to := rapid.SampledFrom(all).Draw(t, "site")
	what := siteFaults.Draw(t, "what")
	server := rapid.IntRange(0, weirtest.ServersMax-1).Draw(t, "server of the site")
	if !moves {
		return f
	}

	f.Site = to.name
	if to.servers == 1 {
		f.Servers = nil
	} else if len(f.Servers) > 0 {
		f.Servers = []int{server % to.servers}
	}
	// A single server has no routes, so only its link can be partitioned.
	if what == sameKind && to.servers == 1 && (f.Kind == weirtest.Partition || f.Kind == weirtest.PartitionOneWay) {
		what = stallLink
	}
	if what == sameKind {
		return f
	}

	// An aimed Disconnect has no length, and the new kind would last until the window ends.
	if f.Aim.Message != 0 && f.Aim.Lasts == 0 {
		f.Aim.Lasts = max(fraction(f.For, 1, 4), time.Millisecond)
	}
	f.By = 0
	switch what {
	case cutLink:
		f.Kind = weirtest.CutLink
	case stallLink:
		f.Kind = weirtest.StallLink
	case gracefulEnd:
		f.Kind = weirtest.Shutdown
	case thinLink:
		f.Kind, f.BitsPerSecond, f.By = weirtest.ThinLink, thinBitsPerSecond, thinDelay
	}
	return f
}
