package testcluster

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

// Site implements weirtest.Site.
func Site(name, file string, options ...Option) Option {
	if file != "" {
		options = append([]Option{Config(file)}, options...)
	}
	return addingSite(siteOptions{name, options})
}

// Sites implements weirtest.Sites.
func Sites(options ...Option) iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		hub := OptionsOf(options...)
		for _, site := range hub.sites {
			if !yield(site.name, hub.forSite(site).Servers) {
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
	return func(o *Options) { o.sites = append(slices.Clip(o.sites), site) }
}

// forSite returns the options of a site of the hub that has these options.
func (o *Options) forSite(site siteOptions) Options {
	given := OptionsOf()
	given.siteName, given.OnViolation = site.name, o.OnViolation
	// The seed also decides the identities of servers, which have to differ between sites.
	given.Seed = keyed.Key(o.Seed).Draw("site " + site.name)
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

// Site implements weirtest.Cluster.Site.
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
func (c *Cluster) isHub() bool { return c.site == 0 || c.options.Setup.Standby }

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

// HealLink implements weirtest.Cluster.HealLink.
func (c *Cluster) HealLink(servers ...int) {
	c.t.Helper()
	c.checkFault(Fault{Kind: CutLink})
	c.EndFaults(servers, CutLink, StallLink)
}
