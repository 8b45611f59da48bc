package weirtest

import "weir/sim/internal/testcluster"

func (c *Cluster) Digest() uint64 { return c.core().Digest() }

func (c *Cluster) UseProductionRouteTimers() { c.core().UseProductionRouteTimers() }

const UnansweredMax, NotesMax, ShownMax = testcluster.UnansweredMax, testcluster.NotesMax, testcluster.ShownMax

var InSeries, DropTimers = inSeries, dropTimers
