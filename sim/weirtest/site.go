package weirtest

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"time"

	"weir/node/config"
	"weir/node/embedded/translate"
	"weir/sim/internal/keyed"
	"weir/transport/wire"
)

const (
	// hubName is the name of the hub's cluster.
	hubName = "weirtest"
	// hubPlace is what the timeline calls the hub.
	hubPlace = "hub"
)

// siteName matches the names that can serve as a JetStream domain, and as part of the names of servers.
var siteName = regexp.MustCompile(`^[\w-]+$`)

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
	if file != "" {
		options = append([]Option{Config(file)}, options...)
	}
	return addingSite(siteOptions{name, options})
}

// Sites returns the name and the number of servers of each site that the options add. A generator of faults needs them before the cluster
// starts.
func Sites(options ...Option) iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		hub := defaults.with(options)
		for _, site := range hub.sites {
			if !yield(site.name, hub.forSite(site).servers) {
				return
			}
		}
	}
}

// siteOptions is one use of the option Site.
type siteOptions struct {
	name    string
	options []Option
}

func addingSite(site siteOptions) Option {
	return func(o *options) { o.sites = append(slices.Clip(o.sites), site) }
}

// forSite returns the options of a site of the hub that has these options.
func (o *options) forSite(site siteOptions) options {
	given := defaults
	given.siteName, given.onViolation = site.name, o.onViolation
	// The seed also decides the identities of servers, which have to differ between sites.
	given.seed = keyed.Key(o.seed).Draw("site " + site.name)
	return given.with(site.options)
}

// addSite lets a new cluster share the loop of a hub.
func (c *Cluster) addSite(site *Cluster) error {
	switch name := site.options.siteName; {
	case len(site.options.sites) > 0:
		return fmt.Errorf("the site %q has sites of its own, but only the hub can have any", name)
	case !siteName.MatchString(name):
		return fmt.Errorf("the name %q of a site must consist of letters, digits, hyphens and underscores", name)
	case name == hubPlace || name == hubName || c.findSite(name) != nil:
		return fmt.Errorf("the name %q of a site is taken; choose another", name)
	}
	site.virtual, site.started, site.wake, site.ended, site.site = c.virtual, c.started, c.wake, c.ended, len(c.sites)
	site.journal, site.secrets = c.journal, c.secrets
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

// isHub reports whether the cluster accepts links, as the hub and its standbys do.
func (c *Cluster) isHub() bool { return c.site == 0 || c.options.setup.Standby }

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

// place returns the name of the hub or site for a column of the timeline, or "" if there are no sites.
func (c *Cluster) place() string {
	if len(c.sites) == 1 {
		return ""
	}
	width := len(hubPlace)
	for _, site := range c.sites {
		width = max(width, len(site.options.siteName))
	}
	return fmt.Sprintf("%-*s", width, cmp.Or(c.options.siteName, hubPlace))
}

// linkByDefault completes the settings of a hub or site that has no configuration file.
func (c *Cluster) linkByDefault(given *config.Config) {
	l, off := &given.LeafNodes, wire.Compression{Mode: wire.CompressionOff}
	if c.isHub() {
		given.JetStream.Domain, l.Port, l.Compression = "hub", config.DefaultLeafPort, off
		return
	}
	given.JetStream.Domain, l.ReconnectNanos = c.options.siteName, int64(time.Second)
	l.Remotes = []config.LeafRemote{{URLs: []config.LeafURL{{Address: "hub"}}, Compression: off}}
}

// checkLinks returns an error if a configuration cannot link a site to the hub.
func (c *Cluster) checkLinks(given *config.Config) error {
	if c.isHub() {
		if given.LeafNodes.Port == 0 {
			return errors.New("the hub has sites, but its configuration accepts no leaf nodes; add leafnodes { port: 7422 }")
		}
		return nil
	}
	if len(given.LeafNodes.Remotes) == 0 {
		return errors.New("the configuration names no hub; add it to the remotes of the leafnodes block")
	}

	linked := map[string]bool{}
	for _, r := range given.LeafNodes.Remotes {
		account := translate.LocalAccount(given, &r)
		namesUser := r.Seed != "" || slices.ContainsFunc(r.URLs, func(u config.LeafURL) bool { return u.User != "" })
		switch {
		case r.Disabled:
			continue
		case r.Credentials != "":
			return errors.New("a remote has a credentials file, which needs an operator; give it a user and a password in a copy of the file")
		case c.hub().rules.Load().mapsCertificates && !namesUser:
			return errors.New(`the hub knows leaf nodes by their certificates, which a test does not have; ` +
				`in a copy of the file, write the certificate's user into the URL of the remote, as in "tls://USER@hub.example.com"`)
		case linked[account]:
			return errors.New("two remotes link the same account, but a test has only one hub; leave out one of them in a copy of the file")
		}
		linked[account] = true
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
