package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"go.yaml.in/yaml/v4"

	"weir/cmd/internal/servertest/testbed"
)

// kubelet runs the probes of the Helm values on the processes of a test, for the cases that `make kubernetes` does not set up.
type kubelet struct {
	Startup   httpProbe `yaml:"startupProbe"`
	Readiness httpProbe `yaml:"readinessProbe"`
	Liveness  httpProbe `yaml:"livenessProbe"`
}

// httpProbe has no port or scheme, because the chart sets those of the monitoring port.
type httpProbe struct {
	Get struct{ Path string } `yaml:"httpGet"`
}

func newKubelet(t *testing.T) *kubelet {
	var values struct{ Container struct{ Merge kubelet } }
	noError(t, yaml.Unmarshal(must(os.ReadFile("../../deploy/helm-values.yaml"))(t), &values))
	return &values.Container.Merge
}

// try verifies no certificate, as in Kubernetes.
func (p httpProbe) try(monitorURL string) error {
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	response, err := client.Get(monitorURL + p.Get.Path)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || string(body) != `{"status":"ok"}`) {
		return fmt.Errorf("%s: %s: %s", p.Get.Path, response.Status, body)
	}
	return err
}

func (k *kubelet) awaitReady(t *testing.T, monitorURL string) {
	t.Helper()
	awaitCondition(t, func(context.Context) error { return k.Startup.try(monitorURL) })
	noError(t, errors.Join(k.Readiness.try(monitorURL), k.Liveness.try(monitorURL)))
}

func TestHelmValuesFitAMonitoringPortWithTLS(t *testing.T) {
	ca := newAuthority(t, t.TempDir())
	ca.server("pod")

	s := startServer(t, t.TempDir(), "-m", "0", "-ms", "-1", "--tls", "--tlscert", ca.file("pod", "pem"), "--tlskey", ca.file("pod", "key"))
	if !strings.HasPrefix(s.http, "https://") {
		t.Fatalf("monitoring is at %s", s.http)
	}
	newKubelet(t).awaitReady(t, s.http)
}

// moveToVolume puts the data of a stopped server on a file system of 64 MiB.
func moveToVolume(t *testing.T, s *testbed.Server) {
	dir := s.DataDir()
	noError(t, errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700)))
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64m"); err != nil {
		t.Skipf("a small volume cannot be mounted: %v", err)
	}
	t.Cleanup(func() { noError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	noError(t, os.CopyFS(dir, os.DirFS(dir+".old")))
}

func TestHelmValuesLetClientsPurgeFullVolumes(t *testing.T) {
	ctx, c, js := startTestbed(t, 3)
	k := newKubelet(t)
	for _, s := range c.Servers {
		noError(t, s.Stop())
		moveToVolume(t, s)
	}
	noError(t, c.StartAll())
	publish(t, js, "first")
	stream := must(js.Stream(ctx, "S"))(t)
	for range 48 {
		must(js.Publish(ctx, "s.x", make([]byte, 512<<10)))(t)
	}

	// A restart frees a little, so the volumes are filled while the servers are down.
	for _, s := range c.Servers {
		noError(t, s.Stop())
		var volume syscall.Statfs_t
		noError(t, syscall.Statfs(s.DataDir(), &volume))
		noError(t, os.WriteFile(filepath.Join(s.DataDir(), "ballast"), make([]byte, volume.Bavail*uint64(volume.Bsize)), 0o600))
	}
	noError(t, c.StartAll())
	for _, s := range c.Servers {
		awaitUnhealthy(ctx, t, s, "/healthz", "disk_full")
		k.awaitReady(t, "http://"+s.Monitor)
	}

	awaitCondition(t, func(ctx context.Context) error { return stream.Purge(ctx) })
	publish(t, js, "after")
}

func TestHelmValuesAdmitAServerWithADamagedStream(t *testing.T) {
	ctx, c, js := startTestbed(t, 3)
	k := newKubelet(t)
	info := must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "ONE"}))(t).CachedInfo()
	must(js.Publish(ctx, "ONE", []byte("the only copy")))(t)
	must(js.Publish(ctx, "ONE", nil))(t)

	for _, s := range c.Servers {
		if !holds(info, s) {
			continue
		}
		noError(t, s.Stop())
		damageFiles(t, s.DataDir()+"/jetstream/groups/11/checkpoint/*", func(file []byte) { clear(file) })
		damageFiles(t, s.DataDir()+"/jetstream/wal/*.seg", zeroFrom([]byte("the only copy"), 1))
		noError(t, s.Start())

		awaitUnhealthy(ctx, t, s, "/healthz", "no other server has it")
		k.awaitReady(t, "http://"+s.Monitor)
		return
	}
	t.Fatal("no server holds the stream")
}
