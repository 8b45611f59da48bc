package collector

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/broker/subs"
	"weir/node/monitor"
	"weir/spec/ident"
)

// TestStories runs the files of testdata. This server is the first one that a story names. Commands:
//
//	servers NAME...            are registered in the catalog
//	stream NAME REPLICAS       is created
//	lead STREAM SERVER         the server leads the stream; "-": none does
//	away SERVER                the server can not be reached any more
//	rescue                     the catalog goes on with this server alone
//	pass SECONDS
//	wrong STREAM WHAT          its input is why: damaged, unreadable, mending, unsaved, contradicted
//	members STREAM             prints what clients are told about the members of the group
//	health STREAM              prints what monitoring says is wrong with it, and what to do
//	unhealthy [first]          prints the streams that fail the health check of the server, or the first of them
//	ask ACCOUNT SUBJECT        prints the answers to a question of another server's client
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		w := newWorld(t)
		v := newCollector(w, &w.step)
		for i := range w.accounts {
			v.Serve(uint64(i), &w.accounts[i])
		}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.t = t
			return run(v, w, d)
		})
	})
}

func run(v *Collector, w *world, d *datadriven.TestData) string {
	word := func(i int) string { return d.CmdArgs[i].Key }
	number := func(i int) int64 {
		n, err := strconv.ParseInt(word(i), 10, 64)
		if err != nil {
			d.Fatalf(w.t, "argument %d: %v", i, err)
		}
		return n
	}
	switch d.Cmd {
	case "servers":
		for i := range d.CmdArgs {
			w.register(word(i))
		}
	case "stream":
		w.create(word(0), int(number(1)))
	case "lead":
		g := w.group(word(0))
		w.leaders[ident.Group(g.id())] = w.servers[word(1)]
		g.Leads = w.servers[word(1)] == 1
	case "away":
		w.away[w.servers[word(0)]] = w.step.Mono
	case "rescue":
		w.apply((&meta.View{Online: []ident.Server{1}}).Rescue())
	case "pass":
		w.advance(number(0) * seconds)
	case "wrong":
		if err := w.group(word(0)).wrong(word(1), strings.TrimSpace(d.Input)); err != nil {
			d.Fatalf(w.t, "%v", err)
		}
	case "members":
		return showMembers(v.Members(ident.Group(w.group(word(0)).id())))
	case "health":
		return health(v, word(0))
	case "unhealthy":
		var names []string
		want := monitor.Want{Streams: true, UnhealthyOnly: true, FirstOnly: d.HasArg("first")}
		for _, s := range v.Snapshot(w.step.Now(), want).JetStream.Accounts[0].Streams {
			names = append(names, s.Info.Config.Name)
		}
		return strings.Join(names, " ")
	case "ask":
		w.inbox = nil
		for i := range w.accounts {
			if a := &w.accounts[i]; a.Name == word(0) {
				a.Routes.Route([]byte(word(1)), &subs.Message{Subject: []byte(word(1)), Reply: []byte("inbox"), Routed: true})
			}
		}
		return strings.Join(w.inbox, "\n")
	default:
		d.Fatalf(w.t, "unknown command %s", d.Cmd)
	}
	return ""
}

func showMembers(c *jsapi.ClusterInfo) string {
	var b strings.Builder
	fmt.Fprintf(&b, "leader %q", c.Leader)
	for _, p := range c.Replicas {
		fmt.Fprintf(&b, "\n%s current=%t offline=%t pending=%t", p.Name, p.Current, p.Offline, p.Pending)
		if p.Active > 0 {
			fmt.Fprintf(&b, " heard %v ago", p.Active)
		}
	}
	return b.String()
}

func health(v *Collector, stream string) string {
	shown := v.Streams("A")
	for i := range shown {
		if s := &shown[i]; s.Info.Config.Name == stream {
			var all []string
			for _, text := range []string{s.Failure, s.Damage, s.Unsaved, s.Behind} {
				if text != "" {
					all = append(all, text)
				}
			}
			return strings.Join(append(all, fmt.Sprintf("led here: %t", s.Led)), "\n")
		}
	}
	return "not here"
}
