package weirtest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"weir/node/config"
	"weir/sim/internal/keyed"
	"weir/transport/wire"
)

// hubName is the name of the hub's cluster.
const hubName = "weirtest"

// Site adds a leaf node or a leaf cluster, whose hub is the cluster that Start returns. Cluster.Site returns the site, which has its own
// clients, disks and faults:
//
//	c := weirtest.Start(t, weirtest.Servers(3), weirtest.Config("hub.conf"), weirtest.Site("shop", "shop.conf"))
//	till := c.Site("shop").Connect()
//	c.Site("shop").CutLink()
//
// The site's configuration file applies as with Config, and so do the leafnodes blocks of both sides. Each remote of the site leads to the
// hub, whatever its address, and logs in with the user and password of its URL or with its nkey. Links have no TLS or compression. If file is
// "", the site links the global account without a login, and its JetStream domain is its name. A hub without Config has the domain "hub".
//
// The site has one server, unless its options say otherwise. It takes only the seed and OnViolation from the options of the hub. Start
// returns when every link is up.
func Site(name, file string, options ...Option) Option {
	if file != "" {
		options = append([]Option{Config(file)}, options...)
	}
	return addingSite(siteOptions{name, options})
}

// siteOptions is one use of the option Site.
type siteOptions struct {
	name    string
	options []Option
}

func addingSite(site siteOptions) Option {
	return func(o *options) { o.sites = append(slices.Clip(o.sites), site) }
}

// forSite returns the defaults for a site of the hub that has these options.
func (o *options) forSite(site siteOptions) options {
	given := defaults
	given.siteName, given.onViolation = site.name, o.onViolation
	// The seed also decides the identities of servers, which have to differ between sites.
	given.seed = keyed.Key(o.seed).Draw("site " + site.name)
	return given
}

// addSite lets a new cluster share the loop of a hub.
func (c *Cluster) addSite(site *Cluster) error {
	switch name := site.options.siteName; {
	case len(site.options.sites) > 0:
		return fmt.Errorf("the site %q has sites of its own, but only the hub can have any", name)
	case name == "" || name == hubName || c.findSite(name) != nil:
		return fmt.Errorf("the name %q of a site is empty or taken; choose another", name)
	}
	site.virtual, site.started, site.wake, site.ended, site.site = c.virtual, c.started, c.wake, c.ended, len(c.sites)
	all := append(c.sites, site)
	for _, member := range all {
		member.sites = all
	}
	return nil
}

// Site returns the site that the option Site has added under a name. Faults of the hub or of a site hit only its own servers.
func (c *Cluster) Site(name string) *Cluster {
	c.t.Helper()
	site := c.findSite(name)
	if site == nil {
		c.t.Fatalf("weirtest: there is no site %q; add it with the option weirtest.Site", name)
	}
	return site
}

func (c *Cluster) findSite(name string) *Cluster {
	for _, site := range c.sites[1:] {
		if site.options.siteName == name {
			return site
		}
	}
	return nil
}

func (c *Cluster) hub() *Cluster { return c.sites[0] }

// withSites returns a hub and its sites, or a site alone.
func (c *Cluster) withSites() []*Cluster {
	if c.site > 0 {
		return []*Cluster{c}
	}
	return c.sites
}

// locate adds the name of a site to a text about it.
func (c *Cluster) locate(text string) string {
	if c.site == 0 {
		return text
	}
	return fmt.Sprintf("at the site %s, %s", c.options.siteName, text)
}

// linkByDefault completes the settings of a hub or site that has no configuration file.
func (c *Cluster) linkByDefault(given *config.Config) {
	l, off := &given.LeafNodes, wire.Compression{Mode: wire.CompressionOff}
	if c.site == 0 {
		given.JetStream.Domain, l.Port, l.Compression = "hub", config.DefaultLeafPort, off
		return
	}
	given.JetStream.Domain, l.ReconnectNanos = c.options.siteName, int64(time.Second)
	l.Remotes = []config.LeafRemote{{URLs: []config.LeafURL{{Address: "hub"}}, Compression: off}}
}

// checkLinks returns an error if a leafnodes block cannot link a site to the hub.
func (c *Cluster) checkLinks(l *config.LeafNodes) error {
	switch {
	case c.site == 0 && l.Port == 0:
		return errors.New("the hub has sites, but its configuration accepts no leaf nodes; add leafnodes { port: 7422 }")
	case c.site == 0:
		return nil
	case len(l.Remotes) == 0:
		return errors.New(c.locate("the configuration names no hub; add it to the remotes of the leafnodes block"))
	case slices.ContainsFunc(l.Remotes, func(r config.LeafRemote) bool { return r.Credentials != "" }):
		return errors.New(c.locate("a remote has a credentials file, which needs an operator; give it a user and a password in a copy of the file"))
	}
	return nil
}

// CutLink closes the links that servers of a site have to the hub, and refuses new links until HealLink or Heal. Both ends notice at once.
func (c *Cluster) CutLink(servers ...int) {
	c.t.Helper()
	c.inject(Fault{Kind: CutLink, Servers: servers})
}

// StallLink holds back all that servers of a site and the hub send to each other, until HealLink or Heal. The ends notice that only by
// their pings. If the link is still open when the stall ends, everything arrives.
func (c *Cluster) StallLink(servers ...int) {
	c.t.Helper()
	c.inject(Fault{Kind: StallLink, Servers: servers})
}

// HealLink ends CutLink and StallLink for servers of a site. It returns when their links are up, unless other faults prevent it.
func (c *Cluster) HealLink(servers ...int) {
	c.t.Helper()
	c.checkFault(Fault{Kind: CutLink})
	c.endFaults(servers, CutLink, StallLink)
}
