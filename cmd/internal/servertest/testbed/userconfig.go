//go:build unix

package testbed

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"weir/node/embedded/configfile"
)

// With a user's configuration, the testbed has no login. Adding one would change who else gets in, and would count towards the user's limits.
// So it learns what it needs from the monitoring ports.

// UseConfig gives the servers the accounts, logins, permissions, mappings and limits of a configuration file, in place of the testbed's own.
func (o *Options) UseConfig(file string) error {
	portable, err := configfile.ReadPortable(file)
	if err != nil {
		return err
	}
	o.JetStream, o.Settings = portable.Text()
	o.Anonymous, o.userConfig = true, true
	return nil
}

// HasUserConfig reports whether UseConfig was called. Cluster.Admin is then of no use.
func (o *Options) HasUserConfig() bool { return o.userConfig }

// HasUserConfig is that of the cluster's options.
func (c *Cluster) HasUserConfig() bool { return c.options.userConfig }

// jszMax is how long a server may take to list its streams. One that is paused never does.
const jszMax = time.Second

// StreamLeaders returns the number of the leading server for each stream of every account, as far as the servers answer.
func (c *Cluster) StreamLeaders() (leaders []int) {
	for i, s := range c.Servers {
		var jsz struct {
			Accounts []struct {
				Streams []struct{ Cluster struct{ Leader string } } `json:"stream_detail"`
			} `json:"account_details"`
		}
		ctx, cancel := context.WithTimeout(context.Background(), jszMax)
		_ = s.Get(ctx, "/jsz?accounts=true&streams=true", &jsz) // a server that does not answer leads nothing
		cancel()
		for _, account := range jsz.Accounts {
			for _, stream := range account.Streams {
				if stream.Cluster.Leader == s.Name {
					leaders = append(leaders, i)
				}
			}
		}
	}
	return leaders
}

// AwaitFormed waits until each server is healthy, and knows all the others as members of the cluster.
func (c *Cluster) AwaitFormed(ctx context.Context) error {
	if err := c.AwaitHealthy(ctx); err != nil || len(c.Servers) == 1 {
		return err
	}
	for _, s := range c.Servers {
		err := s.Await(ctx, healthEvery, func(ctx context.Context) error {
			var jsz struct {
				Meta struct {
					Size int `json:"cluster_size"`
				} `json:"meta_cluster"`
			}
			if err := s.Get(ctx, "/jsz", &jsz); err != nil || jsz.Meta.Size == len(c.Servers) {
				return err
			}
			return fmt.Errorf("its cluster has %d of %d servers", jsz.Meta.Size, len(c.Servers))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// violationsMax bounds the result of Violations.
const violationsMax = 20

// Violations returns the first lines in which the servers have logged that permissions refused an operation.
func (c *Cluster) Violations() (lines []string) {
	for _, s := range c.Servers {
		text, _ := os.ReadFile(s.LogFile()) // a server that never started has refused nothing
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, " Violation - ") && len(lines) < violationsMax {
				lines = append(lines, s.Name+": "+strings.TrimSpace(line))
			}
		}
	}
	return lines
}
