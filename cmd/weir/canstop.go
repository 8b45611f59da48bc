package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weir/cmd/internal/serve"
	"weir/node/admin/terminal"
	"weir/node/monitor"
)

// stopzPoll is the interval at which can-stop --wait asks again, stopzTimeout the time for one answer.
const (
	stopzPoll    = 500 * time.Millisecond
	stopzTimeout = 10 * time.Second
)

func canStopCommand() *cobra.Command {
	var (
		ignoreUnreplicated bool
		wait               time.Duration
		signal             string
	)
	c := &cobra.Command{
		Use:   "can-stop [ADDRESS]",
		Short: "Tell whether a server can stop without any stream losing its majority",
		Long: "Asks the server whose monitoring port is at ADDRESS whether every stream, and the catalog (the meta\n" +
			"group), would keep a majority of current replicas without it. If not, lists the groups that need the server, and exits with 1.\n\n" +
			monitoringAddressHelp,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			// The only server on this machine need not be the one at the address.
			if signal != "" && !strings.Contains(signal, "=") {
				return fmt.Errorf("name the process: --signal %s=<pid>, or the path of a PID file", signal)
			}
			address, err := monitoringURL(args, "stopz")
			if err != nil {
				return err
			}
			address.RawQuery = fmt.Sprintf("ignore-unreplicated=%t", ignoreUnreplicated)
			doc, err := awaitCanStop(c.Context(), address, wait)
			if err != nil {
				return err
			}
			printStopz(terminal.Stdout, doc)
			if !doc.CanStop {
				return exitCode(1)
			}
			if signal != "" && serve.Run([]string{"--signal", signal}) != 0 {
				return exitCode(1)
			}
			return nil
		},
	}
	c.Flags().BoolVar(&ignoreUnreplicated, "ignore-unreplicated", false, "disregard groups with fewer than three replicas, which any stop interrupts")
	c.Flags().DurationVar(&wait, "wait", 0, "keep asking for this long until the answer is yes")
	c.Flags().StringVar(&signal, "signal", "", "if the answer is yes, send this signal, as in \"weir --signal ldm=PIDFILE\"")
	return c
}

// awaitCanStop asks until the server may stop or the time is over, and returns the last answer.
func awaitCanStop(ctx context.Context, u *url.URL, wait time.Duration) (*monitor.Stopz, error) {
	for end := time.Now().Add(wait); ; time.Sleep(stopzPoll) {
		doc, err := getStopz(ctx, u)
		if err == nil && doc.CanStop || time.Now().After(end) {
			return doc, err
		}
	}
}

func getStopz(ctx context.Context, u *url.URL) (*monitor.Stopz, error) {
	ctx, cancel := context.WithTimeout(ctx, stopzTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("%w; give the address of the server's monitoring port, such as http://127.0.0.1:8222", err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusForbidden {
		return nil, forbidden(u, response)
	}
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusServiceUnavailable {
		return nil, fmt.Errorf("%s answers %s; is it the monitoring port of a Weir server that has /stopz?", u.Redacted(), response.Status)
	}
	doc := new(monitor.Stopz)
	if err := json.NewDecoder(response.Body).Decode(doc); err != nil {
		return nil, fmt.Errorf("answer of %s: %w", u.Redacted(), err)
	}
	return doc, nil
}

// forbidden returns the error for an answer with the status 403, in which a monitoring port says whom it serves.
func forbidden(u *url.URL, response *http.Response) error {
	reason, _ := io.ReadAll(io.LimitReader(response.Body, 1<<10)) // the status alone is an answer too
	return fmt.Errorf("%s answers %s: %q", u.Redacted(), response.Status, strings.TrimSpace(string(reason)))
}

func printStopz(w io.Writer, doc *monitor.Stopz) {
	if doc.CanStop {
		fmt.Fprintln(w, "yes")
		return
	}
	fmt.Fprintln(w, "no: without this server there is no majority for")
	if doc.Catalog != nil {
		fmt.Fprintf(w, "  the catalog: %s\n", whyNeeded(doc.Catalog))
	}
	for i := range doc.Streams {
		n := &doc.Streams[i]
		fmt.Fprintf(w, "  stream '%s > %s': %s\n", n.Account, n.Stream, whyNeeded(n))
	}
	if more := doc.Total - len(doc.Streams); more > 0 {
		fmt.Fprintf(w, "  and %d more streams\n", more)
	}
}

func whyNeeded(n *monitor.Needed) string {
	switch {
	case n.Unreplicated:
		return "it has fewer than three replicas (see --ignore-unreplicated)"
	case len(n.Missing) == 0:
		return fmt.Sprintf("only %d of its replicas vote so far", n.Voters)
	}
	return "waiting for " + strings.Join(n.Missing, ", ")
}
