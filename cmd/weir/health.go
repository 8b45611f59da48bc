package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"
)

func healthCommand() *cobra.Command {
	var (
		insecure bool
		timeout  time.Duration
	)
	c := &cobra.Command{
		Use:   "health [ADDRESS]",
		Short: "Tell whether a server is healthy",
		Long: "Asks /healthz of the server whose monitoring port is at ADDRESS, and exits with 0 if it is healthy.\n" +
			"Otherwise prints the reason and exits with 1. A query is passed on, as in http://127.0.0.1:8222/healthz?js-server-only=true.\n" +
			"It is the health check for a container without a shell.\n\n" + monitoringAddressHelp,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			address, err := monitoringURL(args, "healthz")
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), timeout)
			defer cancel()
			if err := askHealth(ctx, address, insecure); err != nil {
				return err
			}
			fmt.Println("ok")
			return nil
		},
	}
	c.Flags().BoolVar(&insecure, "insecure", false, "do not verify the certificate of an https URL, which seldom names 127.0.0.1")
	c.Flags().DurationVar(&timeout, "timeout", 5*time.Second, "how long to wait for the answer")
	return c
}

// askHealth returns nil if the server with this URL of /healthz says that it is healthy.
func askHealth(ctx context.Context, u *url.URL, insecure bool) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return err
	}
	// No proxy of the environment: the answer has to be the server's own.
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: insecure}}}
	response, err := client.Do(request)
	if err != nil {
		return explainSilence(err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusForbidden {
		return forbidden(u, response)
	}
	var health struct {
		Status, Error string
		Errors        []struct{ Error string }
	}
	if err := json.NewDecoder(response.Body).Decode(&health); err != nil || health.Status == "" {
		return fmt.Errorf("%s answers %s without a status; is it the monitoring port of a server?", u.Redacted(), response.Status)
	}
	if response.StatusCode == http.StatusOK && health.Status == "ok" {
		return nil
	}
	reasons := health.Error
	for _, e := range health.Errors {
		reasons += "\n  " + e.Error
	}
	if reasons == "" {
		reasons = "the server tells the reason only to its own machine, unless its monitoring port has an address"
	}
	return fmt.Errorf("%s: %s", health.Status, reasons)
}

// explainSilence adds the likely causes to the error of a request that the monitoring port has not answered.
func explainSilence(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w; the server is overloaded, stopped or out of reach, or --timeout is too short", err)
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return fmt.Errorf("%w; the server is not running, is still starting, or has no monitoring port (-m 8222) at this address", err)
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return err
	}
	return fmt.Errorf("%w; is this the server's monitoring port (-m 8222), and not its port for clients?", err)
}
