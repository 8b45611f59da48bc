package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/admin/connect"
	"weir/node/admin/terminal"
)

// placementPoll is the interval at which --wait asks again, placementTimeout the time for one answer.
const (
	placementPoll    = 250 * time.Millisecond
	placementTimeout = 10 * time.Second
)

// placementClient holds the flags that the commands drain, rebalance and placement share.
type placementClient struct {
	server   connect.Settings
	asJSON   bool
	wait     time.Duration
	throttle jsapi.Throttle
}

func (p *placementClient) addFlags(c *cobra.Command) {
	f := c.Flags()
	p.server.AddFlags(f, "the system account")
	f.BoolVar(&p.asJSON, "json", false, "print the report as JSON")
}

func (p *placementClient) addMoveFlags(c *cobra.Command, until string) {
	p.addFlags(c)
	c.Flags().IntVar(&p.throttle.MaxMoves, "max-moves", 0,
		fmt.Sprintf("from now on, move this many replicas at a time (a new cluster moves %d)", meta.MovesDefault))
	c.Flags().DurationVar(&p.wait, "wait", 0, "wait this long until "+until+", and exit with 1 if it is not")
}

func drainCommand() *cobra.Command {
	var p placementClient
	var undo bool
	c := &cobra.Command{
		Use:   "drain SERVER",
		Short: "Move all replicas off a server and keep new ones away",
		Long: "The server gets no new replicas, and its replicas move to other servers, a few at a time. It stays drained across restarts until\n" +
			"you run the command with --undo, which also ends an evacuation. The command needs a user of the system account.\n" +
			"See \"weir help maintenance\".",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			server := jsapi.ServerRequest{Server: args[0]}
			if undo {
				return p.run(c.Context(), "SERVER.UNDRAIN", server, nil)
			}
			return p.run(c.Context(), "SERVER.DRAIN", jsapi.DrainRequest{ServerRequest: server, Throttle: p.throttle},
				func(r *jsapi.PlacementReport) (bool, error) { return drained(r, args[0]) })
		},
	}
	p.addMoveFlags(c, "the server is empty")
	c.Flags().BoolVar(&undo, "undo", false, "let the server have replicas again")
	c.MarkFlagsMutuallyExclusive("undo", "wait")
	c.MarkFlagsMutuallyExclusive("undo", "max-moves")
	return c
}

func drained(r *jsapi.PlacementReport, name string) (bool, error) {
	i := slices.IndexFunc(r.Servers, func(s jsapi.ServerPlacement) bool { return s.Name == name })
	if i < 0 || r.Servers[i].Drain == "" {
		return false, fmt.Errorf("server %s is not draining any more", name)
	}
	return r.Servers[i].Replicas+r.Servers[i].Leaving == 0, nil
}

func rebalanceCommand() *cobra.Command {
	var p placementClient
	var cancel bool
	c := &cobra.Command{
		Use:   "rebalance",
		Short: "Spread the replicas of a cluster over its zones and servers",
		Long: "Moves replicas apart that share a zone, away from servers that are nearly full, and from the servers that have the most to the\n" +
			"servers that have the fewest. It moves a few at a time, as far as free space and the placement rules of the streams allow.\n" +
			"The cluster does the work, so you may interrupt this command, and run it again to wait or to change --max-moves.\n" +
			"The command needs a user of the system account. See \"weir help maintenance\".",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if cancel {
				return p.run(c.Context(), "META.REBALANCE.CANCEL", struct{}{}, nil)
			}
			return p.run(c.Context(), "META.REBALANCE.START", p.throttle, rebalanced)
		},
	}
	p.addMoveFlags(c, "the rebalance is finished")
	c.Flags().BoolVar(&cancel, "cancel", false, "end the rebalance, and undo the moves that are in progress")
	c.MarkFlagsMutuallyExclusive("cancel", "wait")
	c.MarkFlagsMutuallyExclusive("cancel", "max-moves")
	return c
}

func rebalanced(r *jsapi.PlacementReport) (bool, error) {
	if r.Rebalance == nil || r.Rebalance.State == jsapi.RebalanceCancelled {
		return false, errors.New("the rebalance was cancelled")
	}
	return r.Rebalance.State == jsapi.RebalanceFinished, nil
}

const placementHelp = `Shows the replicas on each server, and the progress of drains and rebalances. The command needs a user of the system account.
See "weir help maintenance".

A program in that account can send the requests of this command, of "weir drain" and of "weir rebalance" itself. Each is answered with the
document that --json prints, and max_moves is optional:

  $JS.API.META.PLACEMENT
  $JS.API.SERVER.DRAIN           {"peer": "n4", "max_moves": 2}
  $JS.API.SERVER.UNDRAIN         {"peer": "n4"}
  $JS.API.META.REBALANCE.START   {"max_moves": 2}
  $JS.API.META.REBALANCE.CANCEL`

func placementCommand() *cobra.Command {
	var p placementClient
	c := &cobra.Command{
		Use:   "placement",
		Short: "Show the replicas on each server, and the progress of drains and rebalances",
		Long:  placementHelp,
		Args:  cobra.NoArgs,
		RunE:  func(c *cobra.Command, _ []string) error { return p.run(c.Context(), "META.PLACEMENT", struct{}{}, nil) },
	}
	p.addFlags(c)
	return c
}

// run sends a request, waits for done if that was asked for, and prints the last report.
func (p *placementClient) run(ctx context.Context, subject string, request any, done func(*jsapi.PlacementReport) (bool, error)) error {
	nc, err := p.connect()
	if err != nil {
		return err
	}
	defer nc.Close()
	report, err := askPlacement(ctx, nc, subject, request)
	if err != nil {
		return err
	}
	if p.wait > 0 {
		report, err = p.await(ctx, nc, report, done)
	}
	if p.asJSON {
		fmt.Fprintf(terminal.Exact, "%s\n", jsapi.AppendJSON(nil, report))
		return err
	}
	return errors.Join(err, printPlacement(terminal.Stdout, report))
}

func (p *placementClient) connect() (*connect.Conn, error) {
	nc, err := p.server.Connect("weir placement", nats.MaxReconnects(-1))
	if err != nil {
		return nil, fmt.Errorf("%w; --server takes a URL such as nats://sys:password@127.0.0.1:4222", err)
	}
	return nc, nil
}

// await asks until done holds, and returns the last report. It outlasts changes of the leader.
func (p *placementClient) await(ctx context.Context, nc *connect.Conn, report *jsapi.PlacementReport,
	done func(*jsapi.PlacementReport) (bool, error)) (*jsapi.PlacementReport, error) {
	var shown string
	var unanswered error
	for end := time.Now().Add(p.wait); ; {
		if finished, err := done(report); finished || err != nil {
			return report, err
		}
		if time.Now().After(end) {
			return report, errors.Join(fmt.Errorf("not done after %v; the cluster goes on with it", p.wait), unanswered)
		}
		if line := progress(report); line != shown {
			shown = line
			fmt.Fprintln(terminal.Stderr, line)
		}
		time.Sleep(placementPoll)
		var next *jsapi.PlacementReport
		next, unanswered = askPlacement(ctx, nc, "META.PLACEMENT", struct{}{})
		if unanswered == nil {
			report = next
		}
	}
}

func askPlacement(ctx context.Context, nc *connect.Conn, subject string, request any) (*jsapi.PlacementReport, error) {
	ctx, cancel := context.WithTimeout(ctx, placementTimeout)
	defer cancel()
	const needs = "this command needs a Weir cluster and a user of its system account, as in --server nats://USER:PASSWORD@HOST:4222"
	m, err := nc.SystemRequest(ctx, subject, jsapi.AppendJSON(nil, request), terminal.Stderr)
	if errors.Is(err, context.DeadlineExceeded) {
		// The request of any other user is dropped in silence, so the two causes look alike.
		return nil, fmt.Errorf("no answer to %s within %v: %s. If you have given such a user, check that a majority of the servers is running",
			subject, placementTimeout, needs)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; %s", subject, err, needs)
	}
	var response jsapi.PlacementResponse
	err = json.Unmarshal(m.Data, &response)
	switch {
	case err == nil && response.Type == jsapi.TypePlacement && response.Error != nil:
		return nil, errors.New(response.Error.Description)
	case err != nil || response.PlacementReport == nil:
		return nil, fmt.Errorf("%s answers %s; %s", subject, m.Data, needs)
	}
	return response.PlacementReport, nil
}

// progress is a report in one line.
func progress(r *jsapi.PlacementReport) string {
	var counts []string
	for _, s := range r.Servers {
		counts = append(counts, fmt.Sprintf("%s %d", s.Name, s.Replicas))
	}
	line := fmt.Sprintf("replicas: %s; streams moving: %d", strings.Join(counts, ", "), r.Moving)
	if len(r.Stuck) > 0 {
		line += "; " + describeStuck(&r.Stuck[0])
	}
	return line
}

func describeStuck(s *jsapi.StuckReplica) string {
	return fmt.Sprintf("'%s > %s' cannot leave %s: %s", s.Account, s.Stream, s.Server, s.Reason)
}

func printPlacement(out io.Writer, r *jsapi.PlacementReport) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SERVER\tREPLICAS\tLEAVING\tSTATE")
	servers := slices.Clone(r.Servers)
	slices.SortFunc(servers, func(a, b jsapi.ServerPlacement) int { return strings.Compare(a.Name, b.Name) })
	for _, s := range servers {
		state := s.Drain
		if s.NearlyFull {
			state = strings.TrimSpace(state + " nearly full")
		}
		if s.Offline {
			state = strings.TrimSpace("offline " + state)
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\n", s.Name, s.Replicas, s.Leaving, state)
	}
	if b := r.Rebalance; b != nil {
		fmt.Fprintf(w, "rebalance %s: %d moved", b.State, b.Moved)
		if b.State == jsapi.RebalanceRunning {
			fmt.Fprintf(w, ", about %d to go, %d at a time", b.Remaining, r.MaxMoves)
		}
		if len(b.WaitsFor) > 0 {
			fmt.Fprintf(w, "; it waits for %s to come back or be removed", strings.Join(b.WaitsFor, ", "))
		}
		fmt.Fprintln(w)
	}
	for _, m := range r.Moves {
		from := ""
		if len(m.From) > 0 {
			from = " from " + strings.Join(m.From, ", ")
		}
		fmt.Fprintf(w, "'%s > %s' is moving%s to %s\n", m.Account, m.Stream, from, strings.Join(m.To, ", "))
	}
	if more := r.Moving - len(r.Moves); more > 0 {
		fmt.Fprintf(w, "and %d more streams are moving\n", more)
	}
	for i := range r.Stuck {
		fmt.Fprintln(w, describeStuck(&r.Stuck[i]))
	}
	for _, m := range r.Abandoned {
		fmt.Fprintf(w, "'%s > %s' did not fit on %s, so that move was given up\n", m.Account, m.Stream, m.Server)
	}
	return w.Flush()
}
