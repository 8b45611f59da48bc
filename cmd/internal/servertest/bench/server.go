//go:build unix

package bench

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"weir/model/jsapi"
)

const (
	peerModule  = "github.com/nats-io/nats-server/v2"
	peerVersion = "v" + jsapi.Version

	startMax = 60 * time.Second // how long a server may take until it answers
	pollEach = time.Millisecond

	profileDir = "profiles" // below the current directory; a directory per work
)

// contender is a server that can be started.
type contender struct {
	name   string
	binary string
	extra  string // lines of its jetstream block
	// mosquitto is set for that broker, which speaks only MQTT.
	mosquitto bool

	profile string // mode of its --profile flag, "" for none
}

func contenders(ctx context.Context, o Options) (servers [columnCount]*contender, err error) {
	servers[weirColumn] = &contender{name: "weir", binary: o.Binary, profile: o.Profile}
	servers[lazyColumn] = &contender{name: "weir, sync every 2m", binary: o.Binary, extra: `unsafe_ack_before_sync: "2m"`}
	if !o.Peer {
		return servers, nil
	}
	servers[mosquittoColumn] = findMosquitto()
	binary := o.PeerBinary
	if binary == "" {
		if binary, err = BuildPeer(ctx, o.Progress); err != nil {
			return servers, fmt.Errorf("%w; or give --peer the path of a nats-server, or none to measure Weir alone", err)
		}
	}
	servers[defaultColumn] = &contender{name: "reference", binary: binary}
	servers[alwaysColumn] = &contender{name: "reference, sync always", binary: binary, extra: "sync_interval: always"}
	return servers, nil
}

// BuildPeer builds the reference server of the version that Weir is compatible with, once per version and user.
func BuildPeer(ctx context.Context, progress io.Writer) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	dir := filepath.Join(cache, "weir", "peer-"+peerVersion)
	binary := filepath.Join(dir, "nats-server")
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	if _, err := exec.LookPath("go"); err != nil {
		return "", fmt.Errorf("nats-server %s is built from its source, which needs Go, and there is none on the PATH: install it from go.dev", peerVersion)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	fmt.Fprintf(progress, "building %s %s\n", peerModule, peerVersion)
	work, err := os.MkdirTemp("", "weir-peer-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	cmd := exec.CommandContext(ctx, "go", "install", peerModule+"@"+peerVersion)
	cmd.Dir = work
	cmd.Env = append(os.Environ(), "GOBIN="+work, "GOFLAGS=-mod=mod")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build nats-server %s: %w: %s", peerVersion, err, out)
	}
	made := filepath.Join(work, "nats-server")
	if os.Rename(made, binary) == nil {
		return binary, nil
	}
	text, err := os.ReadFile(made)
	if err != nil {
		return "", err
	}
	return binary, os.WriteFile(binary, text, 0o755)
}
