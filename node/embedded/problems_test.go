//go:build unix

package embedded

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"weir/node/event"
)

func TestProblemsOutsideTheEngineAreListedAndFailNoProbe(t *testing.T) {
	muteHub := must(net.Listen("tcp", "127.0.0.1:0"))
	defer muteHub.Close()
	s := newTestServer(t, true).start(fmt.Sprintf(`jetstream { store_dir: "@DIR@" }, tls { %s }
		leafnodes { remotes: [{url: "nats-leaf://edge:secret@%s"}] }`, newAuthority(t).issue("server").options, muteHub.Addr()))

	if err := os.MkdirAll(filepath.Join(s.weir.dataDir, event.AsideDir("old-10")), 0o700); err != nil {
		t.Fatal(err)
	}
	<-s.weir.monitor.asides.refresh(s.weir.dataDir)

	listed, metrics := s.get("/problemz"), s.get("/metrics")
	for _, kind := range []string{"leaf_down", "certificate_expiring", "set_aside"} {
		counted := regexp.MustCompile(`weir_problems\{kind="` + kind + `".*\} 1\n`).MatchString(metrics)
		if !strings.Contains(listed, kind) || !counted {
			t.Errorf("%s is counted: %v; the list is %s", kind, counted, listed)
		}
		if health := s.get("/healthz?details=true"); strings.Contains(health, kind) {
			t.Errorf("/healthz says %s", health)
		}
	}
	if strings.Contains(listed+metrics, "secret") {
		t.Errorf("the password of the remote is shown: %s", listed)
	}
}
