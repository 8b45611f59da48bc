package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"weir/model/jsapi"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/terminal"
)

// mqttClient holds the flags and the connection of the subcommands of mqtt.
type mqttClient struct {
	server          connect.Settings
	timeout         time.Duration
	asJSON, replace bool

	nc  *connect.Conn
	out io.Writer
}

const mqttHelp = `Lists and removes the MQTT sessions and retained messages of one account, and restores them from a backup. The commands connect to
a running server as a NATS client of that account.

A session whose name begins with $leaf/ is the queue of a leaf connection. Ending it drops its backlog, and forgets the other side.

Your own tools can send the same requests, whose subjects begin with $JS.API.MQTT:

  SESSION.LIST      takes nothing or {"client_id": "laptop"}, and returns "sessions"
  SESSION.DELETE    takes {"client_id": "laptop"}, and returns the count "deleted"
  RETAINED.LIST     takes nothing or {"filter": "home/#"}, and returns "retained"
  RETAINED.DELETE   takes {"filter": "home/old/#"}, and returns the count "deleted"

The entries of a list have the fields that --json prints. If a response has "next", send that value as "after" to get the next page.

"weir help mqtt" explains how Weir serves MQTT clients.`

func mqttCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "mqtt",
		Short: "List, remove and restore MQTT sessions and retained messages",
		Long:  mqttHelp,
		Args:  cobra.NoArgs,
		// Like every other topic of the manual, `weir mqtt` alone prints its page.
		RunE: func(c *cobra.Command, _ []string) error { return help(c.Root(), []string{c.Name()}) },
	}

	var m mqttClient
	restore := m.command("restore DIRECTORY", "Restore sessions and retained messages from a backup, also while devices connect", cobra.ExactArgs(1), m.restore)
	restore.Flags().BoolVar(&m.replace, "replace", false, "delete the account's present sessions and retained messages")
	c.AddCommand(
		restore,
		m.command("sessions [CLIENT_ID]", "List the sessions and leaf queues of an account, the largest queue first", cobra.MaximumNArgs(1), m.sessions),
		m.command("end CLIENT_ID", "End a session, with its connection and its queue, or forget a leaf node", cobra.ExactArgs(1), m.end),
		m.command("retained [FILTER]", "List retained messages", cobra.MaximumNArgs(1), m.retained),
		m.command("remove FILTER", "Remove the retained messages that match a topic filter", cobra.ExactArgs(1), m.remove),
	)
	return c
}

func (m *mqttClient) command(use, short string, args cobra.PositionalArgs, run func(ctx context.Context, arg string) error) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: args}
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := m.connect(); err != nil {
			return err
		}
		defer m.nc.Close()

		m.out = terminal.Exact
		return run(c.Context(), cmp.Or(args...))
	}

	f := c.Flags()
	m.server.AddFlags(f, "the account")
	f.DurationVar(&m.timeout, "timeout", 30*time.Second, "how long to wait for each response")
	f.BoolVar(&m.asJSON, "json", false, "print JSON")
	return c
}

func (m *mqttClient) connect() (err error) {
	// A denied request gets no response. Closing ends the wait for it, and LastError has the reason.
	m.nc, err = m.server.OrEnvironment().Connect("weir mqtt", nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, _ error) { nc.Close() }))
	return err
}

func (m *mqttClient) call(ctx context.Context, words string, request, response any) error {
	to := m.nc.API("MQTT." + words)
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	reply, err := m.nc.RequestWithContext(ctx, to, jsapi.AppendJSON(nil, request))
	if err != nil {
		return fmt.Errorf("request %s: %w; the account needs JetStream on a Weir server, and the user must be allowed to publish to that subject",
			to, cmp.Or(m.nc.LastError(), err))
	}

	var common jsapi.Response
	if err := errors.Join(json.Unmarshal(reply.Data, &common), json.Unmarshal(reply.Data, response)); err != nil {
		return fmt.Errorf("response to %s: %w", to, err)
	}
	if common.Error != nil {
		return errors.New(common.Error.Description)
	}
	return nil
}

func (m *mqttClient) sessions(ctx context.Context, clientID string) error {
	all := []jsapi.MQTTSession{}
	request := jsapi.MQTTSessionRequest{ClientID: clientID}
	for more := true; more; more = request.After != 0 {
		var page jsapi.MQTTSessionsResponse
		if err := m.call(ctx, "SESSION.LIST", request, &page); err != nil {
			return err
		}
		all, request.After = append(all, page.Sessions...), page.Next
	}
	if clientID != "" && len(all) == 0 {
		return errNoSession(clientID)
	}
	slices.SortStableFunc(all, func(a, b jsapi.MQTTSession) int { return cmp.Compare(b.QueuedBytes, a.QueuedBytes) })

	return m.print(all, func(w io.Writer) {
		fmt.Fprintln(w, "SESSION\tLAST SEEN\tEXPIRES\tQUEUED\tBYTES\tIN FLIGHT\tDROPPED\tFILTERS")
		for _, s := range all {
			seen := timeCell(s.Disconnected)
			if s.Connected {
				seen = "connected"
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%d\t%d\t%s\n", textCell(s.ClientID+s.Shared), seen, timeCell(s.Expires),
				s.Queued, s.QueuedBytes, s.InFlight, s.Dropped, filtersCell(&s, clientID != ""))
		}
	})
}

func errNoSession(clientID string) error {
	if strings.HasPrefix(clientID, "$share/") {
		return fmt.Errorf("%q names a shared subscription, whose queue ends with the last session that has this filter; "+
			"`weir mqtt sessions` lists them", clientID)
	}
	if strings.HasPrefix(clientID, "/") { // what a shell leaves of $leaf/NAME
		return fmt.Errorf("the account has no session %q; put the name of a leaf queue in single quotes, as in '$leaf%s'", clientID, clientID)
	}
	return fmt.Errorf("the account has no session %q; `weir mqtt sessions` lists them", clientID)
}

func (m *mqttClient) end(ctx context.Context, clientID string) error {
	var response jsapi.MQTTDeleteResponse
	if err := m.call(ctx, "SESSION.DELETE", jsapi.MQTTSessionRequest{ClientID: clientID}, &response); err != nil {
		return err
	}
	if response.Deleted == 0 {
		return errNoSession(clientID)
	}
	return m.print(response, func(w io.Writer) { fmt.Fprintf(w, "Ended the session %q\n", clientID) })
}

func (m *mqttClient) retained(ctx context.Context, filter string) error {
	all := []jsapi.MQTTRetained{}
	request := jsapi.MQTTRetainedRequest{Filter: filter}
	for more := true; more; more = request.After != 0 {
		var page jsapi.MQTTRetainedResponse
		if err := m.call(ctx, "RETAINED.LIST", request, &page); err != nil {
			return err
		}
		all, request.After = append(all, page.Retained...), page.Next
	}

	return m.print(all, func(w io.Writer) {
		fmt.Fprintln(w, "TOPIC\tQOS\tBYTES\tSTORED\tEXPIRES")
		for _, r := range all {
			fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\n", textCell(r.Topic), r.QoS, r.Bytes, timeCell(r.Time), timeCell(r.Expires))
		}
	})
}

func (m *mqttClient) remove(ctx context.Context, filter string) error {
	var response jsapi.MQTTDeleteResponse
	if err := m.call(ctx, "RETAINED.DELETE", jsapi.MQTTRetainedRequest{Filter: filter}, &response); err != nil {
		return err
	}
	return m.print(response, func(w io.Writer) { fmt.Fprintf(w, "Retained messages removed: %d\n", response.Deleted) })
}

func (m *mqttClient) restore(ctx context.Context, dir string) error {
	if m.nc.Prefix != "" {
		return errors.New("a restore does not cross a leaf connection: leave out --js-domain, and connect to a server of that domain")
	}

	progress := terminal.Writer(m.out)
	if m.asJSON {
		progress = io.Discard
	}
	if err := importer.RestoreSessions(ctx, m.nc.Conn, dir, m.replace, progress); err != nil {
		return errors.Join(err, m.nc.LastError())
	}
	return m.print(map[string]bool{"restored": true}, func(w io.Writer) { fmt.Fprintln(w, "Restored the sessions and retained messages") })
}

// print prints a result as JSON, or has it written as a table.
func (m *mqttClient) print(result any, table func(io.Writer)) error {
	if m.asJSON {
		return json.NewEncoder(m.out).Encode(result)
	}

	w := tabwriter.NewWriter(terminal.Writer(m.out), 0, 0, 2, ' ', 0)
	table(w)
	return w.Flush()
}

// textCell quotes a name if it has blanks or control characters, since devices choose it.
func textCell(text string) string {
	if quoted := strconv.Quote(text); len(quoted) != len(text)+2 || strings.Contains(text, " ") {
		return quoted
	}
	return text
}

func timeCell(t jsapi.Time) string {
	if t == 0 {
		return "-"
	}
	return time.Unix(0, int64(t)).UTC().Format(time.RFC3339)
}

func filtersCell(s *jsapi.MQTTSession, all bool) string {
	const few = 3
	var cells []string
	for _, filter := range s.Filters {
		if all || len(cells) < few {
			cells = append(cells, textCell(filter))
		}
	}

	if hidden := s.Subscriptions - len(cells); hidden > 0 {
		cells = append(cells, fmt.Sprintf("and %d more", hidden))
	}
	return cmp.Or(strings.Join(cells, " "), "-")
}
