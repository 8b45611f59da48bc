package weirtest

import (
	"iter"
	"slices"
	"time"

	"weir/model/consumer"
	"weir/sim/internal/evidence"
	"weir/sim/internal/testcluster"
)

// ServersMax is the largest cluster.
const ServersMax = testcluster.ServersMax

// Option changes what Start starts.
type Option = testcluster.Option

// Servers sets the number of servers. The default is 1; a cluster of 3 or 5 survives the loss of one or two.
func Servers(n int) Option { return func(o *testcluster.Options) { o.Servers = n } }

// Seed seeds delays, elections and random faults. The default is 0. In virtual time the same seed gives the same run.
func Seed(seed uint64) Option { return func(o *testcluster.Options) { o.Seed = seed } }

// Volume gives the disk of each server a size. As in production, streams may then use three quarters of it, unless the configuration sets
// max_file_store. By default a disk has no limit.
func Volume(bytes int64) Option { return func(o *testcluster.Options) { o.VolumeBytes = bytes } }

// SmallThresholds halves, that many times, the sizes at which a server divides its work or takes another path. A test with a few messages
// or permissions then reaches the code that otherwise runs only for thousands. Clients get the same answers, except that the
// queues of leaf links reach their bounds as much earlier.
func SmallThresholds(halvings uint8) Option {
	return func(o *testcluster.Options) { o.Scale = consumer.Scale(halvings) }
}

// LazySync makes servers acknowledge messages before they are on disk, and sync at the interval, as nats-server does every two minutes
// unless it is configured otherwise. PowerCut then shows what an application would lose there.
func LazySync(interval time.Duration) Option {
	return func(o *testcluster.Options) { o.Lazy = interval }
}

// StandstillLimit sets how much real time may pass without virtual time advancing, before Simulate or faultgen.Check fails the test. Time
// for which a debugger stops the process does not count.
//
// The default is ten seconds for a mutex, a listening socket or an idle HTTP connection. Other waits such as database calls, computations,
// and waits for a mutex while another test runs may end by themselves. They print a warning, and fail just before go test times out.
func StandstillLimit(limit time.Duration) Option {
	return func(o *testcluster.Options) { o.StandstillLimit = limit }
}

// Config applies the accounts, logins, permissions, mappings and limits of a server's configuration file, with its includes and environment
// variables. The test's own addresses, network and disks replace those of the file, so its certificates and directories need not exist.
// JetStream is always enabled, and there are no TLS or WebSockets. The leafnodes block applies only beside the option Site. A file with
// operators or an auth callout is refused.
//
// Clients log in as they do in production, as in c.Connect(nats.UserInfo("shop", password)). A user who is known by a certificate there
// gives only its name. A test that fails lists the operations that permissions have refused.
func Config(file string) Option { return testcluster.Config(file) }

// Env sets an environment variable for the configuration file of the hub, or of the site among whose options it stands. So sites can share
// a file that says "domain: $SITE":
//
//	weirtest.Site("shop", "site.conf", weirtest.Env("SITE", "shop"))
func Env(name, value string) Option {
	return func(o *testcluster.Options) { o.Env = append(slices.Clip(o.Env), name+"="+value) }
}

// OnViolation calls f with the server's log line when permissions refuse an operation of a client. Servers do not log every repetition. The
// servers wait for f, so it must not use the cluster. faultgen.Check fails a case at its first violation, unless it is given this option.
// Connections without an error handler then do not print the violations.
func OnViolation(f func(violation string)) Option {
	return func(o *testcluster.Options) { o.OnViolation = f }
}

// Site adds a leaf node or a leaf cluster, whose hub is the cluster that Start returns. Cluster.Site returns the site, which has its own
// clients, disks and faults:
//
//	c := weirtest.Start(t, weirtest.Servers(3), weirtest.Config("hub.conf"), weirtest.Site("shop", "shop.conf"))
//	till := c.Site("shop").Connect()
//	c.Site("shop").CutLink()
//
// The site's configuration file applies as with Config, and so do the leafnodes blocks of both sides. Each remote of the site leads to the
// hub, whatever its address, and logs in with the user and password of its URL or with its nkey. Links have no TLS or compression, so a site
// that is known by its certificate in production needs that user's name in its URL. A remote with a credentials file is refused. A site
// whose file has default_js_domain and no jetstream block runs without JetStream, as it does in production.
//
// If file is "", the site links the global account without a login, and its JetStream domain is its name. A hub without Config has the domain "hub".
//
// A link drops what its permissions forbid, which is no violation. A test that fails lists such subjects if the other side wanted them.
//
// The site has one server, unless its options say otherwise. It takes only the seed and OnViolation from the options of the hub. Start
// returns when every link is up.
func Site(name, file string, options ...Option) Option {
	return testcluster.Site(name, file, options...)
}

// Sites returns the name and the number of servers of each site that the options add. A generator of faults needs them before the cluster
// starts.
func Sites(options ...Option) iter.Seq2[string, int] { return testcluster.Sites(options...) }

// Observe tells a witness what the servers of the hub and of all sites do. It is for Weir's own tests.
func Observe(w evidence.Witness) Option { return testcluster.Observe(w) }
