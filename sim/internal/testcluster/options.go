package testcluster

import (
	"time"

	"weir/model/consumer"
	"weir/sim/internal/machines"
)

// ServersMax is the largest cluster.
const ServersMax = 5

// Option changes what Start starts.
type Option func(*Options)

// Options say what Start starts. The options of package weirtest describe the fields that they set.
type Options struct {
	Servers     int
	Seed        uint64
	Lazy        time.Duration
	Env         []string // "NAME=value"
	OnViolation func(violation string)
	Scale       consumer.Scale
	VolumeBytes int64
	Setup       machines.Setup

	// Processes prepares the cluster for Attach.
	Processes bool

	// Virtual says that the cluster runs in a bubble of testing/synctest. Progress, unless it is nil, is called for each turn of the loop.
	Virtual  bool
	Progress func()
	// InSeries and StandstillLimit concern the bubble, so only package weirtest reads them.
	InSeries        bool
	StandstillLimit time.Duration

	config   *configFile // nil without Config
	observer *observer   // nil without Observe
	sites    []siteOptions
	siteName string // "" for a hub
}

// OptionsOf returns the default options after some changes.
func OptionsOf(changes ...Option) Options { return Options{Servers: 1}.with(changes) }

func (o Options) with(changes []Option) Options {
	for _, change := range changes {
		change(&o)
	}
	return o
}
