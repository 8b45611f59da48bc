package collector

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/broker/subs"
	"weir/node/monitor"
	"weir/spec/ident"
)

// The leader of a stream knows that a mirror or source has failed, but often not why: a leaf connection drops what its rules forbid
// without an error, and may end at another server of the cluster. So each server also compares its own links with the external origins in
// the catalog.

// domainInAccount is the JetStream domain at the far end of a link, with the account of that link.
type domainInAccount struct{ account, domain string }

// checkSources reports the mirror or the sources of a stream that do not copy all that they should.
func (d *diagnosis) checkSources(g *Group) {
	entry := g.Entry
	if entry.Config.Restoring() || entry.Config.Mirror == nil && len(entry.Config.Sources) == 0 {
		return
	}

	leads := g.runs() && g.Leads
	explained := d.checkExternalOrigins(entry, leads)
	if !leads {
		return
	}

	var info jsapi.StreamInfo
	d.env.FillStreamInfo(entry.Group, &info)
	for _, source := range append(info.Sources, info.Mirror) {
		if source == nil || source.Error == nil {
			continue
		}

		p := sourceFailing(entry, source.Name, source.External, source.Error.Description)
		switch {
		case g.MirrorDiverged:
			p.Kind = monitor.ProblemMirrorStopped
			p.What = fmt.Sprintf("the mirror has stopped, because its origin %s was recreated", p.Item)
			p.Remedy = monitor.ProblemMirrorStopped.Remedy()
			p.Command = monitor.ShellCommand("nats stream backup", entry.Name, "BACKUP")
		case explained[p.Item]:
			continue
		case jsapi.CodeSourceConsumerFlowControlStalled.Is(source.Error):
			p.What += "; check that exports and links let $JS.FC.> pass to the origin"
		}
		d.add(p)
	}
}

func sourceFailing(entry *meta.Stream, origin string, external *jsapi.ExternalStream, reason string) monitor.Problem {
	p := monitor.Problem{Kind: monitor.ProblemSourceFailing, Account: entry.Account, Stream: entry.Name, Item: origin}
	if external != nil {
		p.Item += " at " + external.APIPrefix
	}
	p.What = fmt.Sprintf("the stream cannot copy messages from %s: %s", p.Item, reason)
	p.Remedy = monitor.ProblemSourceFailing.Remedy()
	return p
}

// checkExternalOrigins reports the origins of a stream that the links do not lead to as they should. It returns the items of those problems.
func (d *diagnosis) checkExternalOrigins(entry *meta.Stream, leads bool) (reported map[string]bool) {
	_, routes := d.env.Routes(entry.Account)
	if routes == nil {
		return nil
	}

	namesakes := map[string]int{}
	for _, origin := range entry.Config.Sources {
		namesakes[origin.Name]++
	}

	reported = map[string]bool{}
	copier := jsapi.Copier{Account: entry.Account, Domain: d.env.Self().Domain, Config: entry.Config}
	for _, origin := range entry.Config.Copied() {
		if origin.External == nil {
			continue
		}
		subjects := copier.ExternalSubjects(origin, namesakes[origin.Name])
		api := strings.TrimSuffix(origin.External.APIPrefix, ".") + "."
		domain, offers := domainOf(api), routes.OffersOverLinks(api, subjects.Request)

		reason, remedy := d.sharedDomain(domain, offers), remedySharedDomain
		if !leads { // every server sees the interest of all links
			reason = ""
		}
		if reason == "" && (domain == "" || domain != copier.Domain) {
			reason, remedy = d.barredSubject(d.linksTo(entry.Account, domain, offers), subjects), remedyBarredSubject
		}

		if p := sourceFailing(entry, origin.Name, origin.External, reason); reason != "" && !reported[p.Item] {
			p.Remedy, reported[p.Item] = remedy, true
			d.add(p)
		}
	}
	return reported
}

const (
	remedySharedDomain = "Give each site a JetStream domain of its own, restart it, and add a source for each new domain. Servers that " +
		"form one site need the same cluster name. See weir help leafnodes."
	remedyBarredSubject = "Allow the subject in the permissions of the link's user at the hub, and keep it out of the remote's " +
		"deny_imports and deny_exports. Copying resumes after a reload. See weir help leafnodes."
)

// domainOf returns the domain that an API prefix such as "$JS.hub.API." names, or "".
func domainOf(api string) string {
	if tokens := strings.Split(api, "."); len(tokens) == 4 && tokens[0] == "$JS" && tokens[2] == "API" {
		return tokens[1]
	}
	return ""
}

// sharedDomain describes the sites that answer for a domain, or returns "" unless there are several. A copy reads whichever answers first.
func (d *diagnosis) sharedDomain(domain string, offers []*subs.Sub) string {
	const namedMax = 4
	if domain == "" {
		return ""
	}

	var sites []string
	for _, offer := range offers {
		sites = append(sites, fmt.Sprintf("%q", strings.TrimSpace(offer.Origin)))
	}
	slices.Sort(sites)
	sites = slices.Compact(sites)
	if domain == d.env.Self().Domain {
		sites = slices.Insert(sites, 0, "this one")
	}

	count := len(sites)
	if count < 2 {
		return ""
	}
	if count > namedMax {
		sites = append(sites[:namedMax], "others")
	}
	return fmt.Sprintf("%d sites have the domain %q (%s), and only one of them is copied", count, domain, english.WordSeries(sites, "and"))
}

// linksTo returns the leaf connections of this server that lead to an API: those that end in its domain, and those that offer it.
func (d *diagnosis) linksTo(account, domain string, offers []*subs.Sub) (links []ident.Conn) {
	if d.links == nil {
		d.links = map[domainInAccount][]ident.Conn{}
		for _, a := range d.env.Accounts() {
			for _, link := range a.Routes.Leafs.Links() {
				key := domainInAccount{a.Name, link.Domain}
				d.links[key] = append(d.links[key], link.Conn)
			}
		}
	}

	for _, offer := range offers {
		if offer.Link {
			links = append(links, offer.Conn)
		}
	}
	if domain != "" && len(offers) == 0 { // rules that forbid the request hide the offer too
		links = d.links[domainInAccount{account, domain}]
	}
	return links
}

// barredSubject says which subjects of a copy the rules of one of the links forbid, or returns "".
func (d *diagnosis) barredSubject(links []ident.Conn, subjects jsapi.ExternalSubjects) string {
	for _, id := range links {
		link := d.env.Session(id)
		if link == nil { // the engine has run since the links were listed
			continue
		}

		var barred []string
		if !link.LinkSends(subjects.Request) {
			barred = append(barred, subjects.Request+" to the origin")
		}
		for _, pattern := range []string{subjects.Response, subjects.Deliveries} {
			if !link.LinkReceives(pattern) {
				barred = append(barred, pattern+" from the origin")
			}
		}
		if len(barred) > 0 {
			return "the permissions of the leaf connection do not let these subjects pass: " + strings.Join(barred, ", ")
		}
	}
	return ""
}
