//go:build unix

package main

import (
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/bench"
	"weir/cmd/internal/servertest/testbed"
	"weir/node/monitor"
	"weir/spec/soak"
)

// expectNothingUrgent checks a document of /problemz.
func expectNothingUrgent(t *testing.T, during string, document []byte) {
	var list struct{ Problems []monitor.Problem }
	if err := json.Unmarshal(document, &list); err != nil || list.Problems == nil {
		t.Errorf("%s: /problemz answers %s: %v", during, document, err)
	}
	for _, p := range list.Problems {
		if p.Urgent {
			t.Errorf("%s: %s of %s: %s", during, p.Kind, p.About, p.What)
		}
	}
}

func TestARejectedCertificateIsListed(t *testing.T) {
	ca := newAuthority(t, t.TempDir())
	ca.server("own")
	s := startServer(t, t.TempDir(), "--tls", "--tlscert", ca.file("own", "pem"), "--tlskey", ca.file("own", "key"))

	if _, err := dial(s.url, nats.Secure(newAuthority(t, t.TempDir()).settings())); err == nil {
		t.Fatal("the client trusts another authority's certificate")
	}
	s.awaitPage("/problemz", string(monitor.ProblemHandshakeFailed))
}

// The example of a failover is left out, because it kills a server.
func TestExamplesRaiseNoUrgentProblem(t *testing.T) {
	soak.Only(t, soak.Builds)
	runExample := func(name, flag, value string) {
		if out, err := exec.Command("go", "run", "weir/examples/"+name, flag, value).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
	}

	// The embedded server has no monitoring port, so another one takes over its directory.
	dir := t.TempDir()
	runExample("embedded", "-dir", filepath.Join(dir, "data"))
	s := startServer(t, dir)

	runExample("deadletters", "-server", s.url)

	expectNothingUrgent(t, "the examples", []byte(get(t, s.http+"/problemz")))
}

func TestQuickBenchRaisesNoUrgentProblem(t *testing.T) {
	soak.Only(t, soak.Ports)
	t.Setenv(asCommand, "1")

	for _, line := range bench.Works(1) {
		work := strings.Fields(line)[0]
		t.Run(work, func(t *testing.T) {
			f := new(benchFlags)
			noError(t, f.command().ParseFlags([]string{"--quick", "--peer", "none", "--only", work, "--dir", t.TempDir()}))

			answers := 0
			f.Watch = func(servers []*testbed.Server) (end func()) {
				return everySecond(func() {
					// Some workloads restart their server.
					if document, err := servers[0].Read(t.Context(), "/problemz"); err == nil {
						answers++
						expectNothingUrgent(t, work, document)
					}
				})
			}
			noError(t, f.run())
			if answers == 0 {
				t.Error("the server has never listed its problems")
			}
		})
	}
}

// everySecond calls look until end is called, and once more then.
func everySecond(look func()) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var looking sync.WaitGroup
	looking.Go(func() {
		for ctx.Err() == nil {
			look()
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
		look()
	})
	return func() {
		cancel()
		looking.Wait()
	}
}
