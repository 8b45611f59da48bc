package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
)

var (
	minioProgram    = flag.String("minio", "", "MinIO's server, for TestBackupToS3")
	backupMegabytes = flag.Int("backup-megabytes", 1000, "the size of the stream of TestBackupToS3")
)

// s3Trial is MinIO on loopback, behind a proxy that counts what is sent to it, and a cluster.
type s3Trial struct {
	*testing.T
	endpoint, key  string
	sent, requests atomic.Int64

	nc *nats.Conn
	js jetstream.JetStream
	// acked messages are in the stream. Each holds its number, from 0.
	acked atomic.Uint64
}

func TestBackupToS3(t *testing.T) {
	if *minioProgram == "" {
		t.Skip("run make s3")
	}
	s := &s3Trial{T: t, key: t.TempDir() + "/key"}
	command(t, "backup", "keygen", s.key)
	s.startMinIO()
	cluster := s.startCluster()
	s.retry(func(ctx context.Context) error {
		_, err := s.js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Replicas: 3, Duplicates: time.Hour})
		return err
	})
	backup := "backup --to s3://backups/shop --keep 1s --server " + cluster.URLs()

	s.publish(*backupMegabytes * 100)
	s.underLoad(func() { s.weir("first run, under load", backup) })
	s.weir("catching up", backup)
	s.publish(1000)
	if sent := s.weir("after 10 MB", backup); sent >= 20e6 {
		t.Errorf("10 MB of messages cost %d bytes", sent)
	}
	s.weir("idle", backup)

	var promised uint64
	s.underLoad(func() {
		time.Sleep(time.Second)
		promised = s.acked.Load()
		s.weir("last run, under load", backup)
	})
	s.nc.Close()
	cluster.KillAll()
	for _, server := range cluster.Servers {
		s.check(os.RemoveAll(server.DataDir()))
	}

	s.weir("verify", "backup verify --from s3://backups/shop")
	s.weir("restore", "restore --from s3://backups/shop --server "+s.startCluster().URLs())
	s.checkStream(promised)
}

func (s *s3Trial) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *s3Trial) retry(try func(context.Context) error) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 3*time.Minute)
	defer cancel()
	s.check(testbed.Retry(ctx, try))
}

func (s *s3Trial) startMinIO() {
	address := must(testbed.FreeAddresses(1, 0))(s.T)[0].Client
	server := exec.Command(*minioProgram, "server", "--address", address, s.TempDir())
	server.Env = append(strings.Fields("MINIO_UPDATE=off MINIO_CALLHOME_ENABLE=off MINIO_BROWSER=off"),
		"MINIO_ROOT_USER=testkey", "MINIO_ROOT_PASSWORD=testsecret", "HOME="+s.TempDir())
	server.SysProcAttr = testbed.OwnProcessGroup()
	s.check(server.Start())
	s.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})

	client := must(minio.New(address, &minio.Options{Creds: credentials.NewStaticV4("testkey", "testsecret", ""), Region: "us-east-1"}))(s.T)
	s.retry(func(context.Context) error {
		return client.MakeBucket(s.Context(), "backups", minio.MakeBucketOptions{})
	})

	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.sent.Add(r.ContentLength)
		s.requests.Add(1)
		forward.ServeHTTP(w, r)
	}))
	s.Cleanup(proxy.Close)
	s.endpoint = proxy.URL
}

func (s *s3Trial) startCluster() *testbed.Cluster {
	cluster := must(testbed.New(testbed.Options{
		Nodes: 3, Name: "s3", Dir: s.TempDir(), Addresses: must(testbed.FreeAddresses(3, 0))(s.T),
		Command: []string{must(os.Executable())(s.T)}, Env: []string{asCommand + "=1"},
	}))(s.T)
	s.Cleanup(func() { _ = cluster.Close() })
	s.check(cluster.StartAll())
	s.check(cluster.AwaitHealthy(s.Context()))

	s.nc = must(nats.Connect(cluster.URLs()))(s.T)
	s.Cleanup(s.nc.Close)
	s.js = must(jetstream.New(s.nc, jetstream.WithPublishAsyncTimeout(patience)))(s.T)
	return cluster
}

// weir runs a command, checks its memory, and returns the bytes that it has sent to the bucket.
func (s *s3Trial) weir(what, line string) int64 {
	cmd := exec.Command(os.Args[0], append(strings.Fields(line), "--key", s.key, "--s3-endpoint", s.endpoint, "--s3-credentials", "env")...)
	cmd.Env = []string{asCommand + "=1", "AWS_ACCESS_KEY_ID=testkey", "AWS_SECRET_ACCESS_KEY=testsecret"}
	began := time.Now()
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.Fatalf("%s: %v\n%s", what, err, out)
	}

	sent, memory := s.sent.Swap(0), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss<<10
	s.Logf("%s: %.1f s, %d requests, %d bytes sent, %d MB of memory", what, time.Since(began).Seconds(), s.requests.Swap(0), sent, memory/1e6)
	if memory >= 200e6 {
		s.Errorf("%s takes too much memory", what)
	}
	return sent
}

// numberedNoise returns 10 KB that begin with the number, and cannot be compressed.
func numberedNoise(number uint64) []byte {
	payload := make([]byte, 10_000)
	binary.BigEndian.PutUint64(payload, number)
	_, _ = rand.NewChaCha8([32]byte(payload)).Read(payload[8:]) // it never fails
	return payload
}

// publish adds messages, in batches that it repeats until they are acknowledged.
func (s *s3Trial) publish(count int) {
	for count > 0 && s.Context().Err() == nil {
		size := min(count, 200)
		var acks []jetstream.PubAckFuture
		for i := range uint64(size) {
			number := s.acked.Load() + i
			if ack, err := s.js.PublishAsync("S", numberedNoise(number), jetstream.WithMsgID(fmt.Sprint(number))); err == nil {
				acks = append(acks, ack)
			}
		}

		stored := 0
		for _, ack := range acks {
			select {
			case <-ack.Ok():
				stored++
			case <-ack.Err():
			}
		}
		if stored == size {
			s.acked.Add(uint64(size))
			count -= size
		}
	}
}

// underLoad publishes up to 2 MB a second during the work.
func (s *s3Trial) underLoad(work func()) {
	ctx, stop := context.WithCancel(s.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for testbed.Sleep(ctx, 50*time.Millisecond) {
			s.publish(10)
		}
	}()

	work()
	stop()
	<-ended
}

func (s *s3Trial) checkStream(promised uint64) {
	stream := must(importer.NewClient(&connect.Conn{Conn: s.nc}).Snapshot(s.Context(), "S", nil))(s.T)
	defer stream.Close()

	found := map[uint64]bool{}
	for m := must(stream.Next(s.Context()))(s.T); m != nil; m = must(stream.Next(s.Context()))(s.T) {
		number := binary.BigEndian.Uint64(m.Payload)
		if found[number] || !bytes.Equal(m.Payload, numberedNoise(number)) {
			s.Fatalf("sequence %d is doubled or changed", m.Seq)
		}
		found[number] = true
	}

	for number := range promised {
		if !found[number] {
			s.Fatalf("message %d is lost", number)
		}
	}
	s.Logf("%d messages are restored, with all %d from before the last run", len(found), promised)
}
