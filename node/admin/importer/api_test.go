package importer

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/jsapi"
	"weir/sim/weirtest"
)

// A declarative tool would replace a consumer whose start time has lost its offset in the import.
func TestListedConsumerIsArchivedWithItsOffsets(t *testing.T) {
	const times = `"opt_start_time":"2026-01-01T09:00:00+01:00","pause_until":"2090-01-01T09:00:00-05:00"`
	var p page
	if err := upload.Decode([]byte(`{"total":1,"consumers":[{"name":"c","config":{"durable_name":"c",`+times+`}}]}`), &p); err != nil {
		t.Fatal(err)
	}

	v := view{consumers: map[string]*jsapi.ConsumerInfo{"c": &p.Consumers[0].ConsumerInfo}}
	if entry := archive.AppendConsumer(nil, &v.archivedConsumers(nil)[0], 0); !bytes.Contains(entry, []byte(times)) {
		t.Errorf("the archive has %q", entry)
	}
}

func TestRequestThatALinkStopsNamesTheSubjects(t *testing.T) {
	hub, site := filepath.Join(t.TempDir(), "hub.conf"), filepath.Join(t.TempDir(), "site.conf")
	for _, file := range [][2]string{
		{hub, `leafnodes { port: 7422 }, jetstream { domain: hub }
			authorization { users: [{user: office, password: p}, {user: shop, password: p, permissions {publish: "sales"}}] }`},
		{site, `leafnodes { remotes: [{url: "nats://shop:p@hub"}] }, jetstream { domain: shop }`},
	} {
		if err := os.WriteFile(file[0], []byte(file[1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		nc := c.Connect(nats.UserInfo("office", "p"))
		for _, domain := range []string{"shop", "absent"} {
			_, err := api{nc: nc, prefix: "$JS." + domain + ".API"}.info(t.Context(), "SALES")
			if want := "must let $JS." + domain + ".API.> pass one way and _INBOX.> the other way"; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	}, weirtest.Config(hub), weirtest.Site("shop", site))
}

// Only the last of four servers has a stream, and it has no vote in the catalog.
func TestAccountsAreAskedOfServersWithoutAVote(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		nc := c.Connect()
		const answer = `{"data":{"config":{"domain":"old"},"meta_cluster":{"cluster_size":3,"replicas":[{},{},{}]},"account_details":[%s]}}`
		_, err := nc.Subscribe("$SYS.REQ.SERVER.PING.JSZ", func(m *nats.Msg) {
			for _, account := range []string{"", "", "", `{"id":"A","name":"APP","stream_detail":[{}]}`} {
				if err := m.Respond(fmt.Appendf(nil, answer, account)); err != nil {
					t.Error(err)
				}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		if names, err := accountsWithStreams(t.Context(), nc, "old"); err != nil || names["A"] != "APP" {
			t.Errorf("got %v, %v", names, err)
		}
	})
}
