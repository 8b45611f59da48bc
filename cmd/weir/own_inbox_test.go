//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/spec/gate"
)

// ownInboxConfig has a user that may subscribe only to prefixes of its own, and an administrator.
const ownInboxConfig = `jetstream {}
authorization { users: [
  {user: admin, password: admin}
  {user: app, password: app, permissions: {
    publish: ["$JS.API.>", "$JS.ACK.>", "$JS.FC.>", "$KV.>", "$O.>"], subscribe: ["app.inbox.>", "deliver.>"]}}
]}`

// TestUsersWithTheirOwnInboxPrefix uses buckets, object stores and consumers as such a user, while an administrator watches its subjects.
func TestUsersWithTheirOwnInboxPrefix(t *testing.T) {
	gate.Only(t, "starts several processes")

	for name, weir := range map[string]bool{"nats": false, "weir": true} {
		t.Run(name, func(t *testing.T) {
			s := startLeafServer(t, weir, ownInboxConfig)
			admin := s.client("admin")
			must(admin.Subscribe("app.>", func(*nats.Msg) {}))(t)
			noError(t, admin.FlushTimeout(patience))
			nc := must(dial(s.url, nats.UserInfo("app", "app"), nats.CustomInboxPrefix("app.inbox")))(t)
			defer nc.Close()
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			js := must(jetstream.New(nc, jetstream.WithDefaultTimeout(patience)))(t)
			useBucket(ctx, t, js)
			useObjectStore(ctx, t, js)
			useConsumers(ctx, t, nc, js)
			noError(t, errors.Join(nc.FlushTimeout(patience), nc.LastError()))
			if !weir {
				return
			}
			must(must(jetstream.New(admin, jetstream.WithDefaultTimeout(patience)))(t).CreateStream(ctx, jetstream.StreamConfig{Name: "AUDIT", Subjects: []string{"deliver.audit"}}))(t)
			for _, to := range []string{"deliver.audit", "$JS.D.API.STREAM.PURGE.AUDIT", "other.inbox.1"} {
				_, err := js.CreatePushConsumer(ctx, "KV_B", jetstream.ConsumerConfig{DeliverSubject: to})
				if refusal, _ := errors.AsType[*jetstream.APIError](err); refusal == nil || refusal.Code != 403 {
					t.Errorf("a consumer that delivers to %s: %v", to, err)
				}
			}
		})
	}
}

// initialUpdates counts the entries that a watcher sends before its marker.
func initialUpdates(t *testing.T, w jetstream.KeyWatcher) (n int) {
	for <-w.Updates() != nil {
		n++
	}
	noError(t, w.Stop())
	return n
}

func useBucket(ctx context.Context, t *testing.T, js jetstream.JetStream) {
	config := jetstream.KeyValueConfig{Bucket: "B", History: 5, RePublish: &jetstream.RePublish{Source: ">", Destination: "deliver.kv.>"}}
	must(js.CreateKeyValue(ctx, config))(t)
	config.Description = "updated"
	must(js.UpdateKeyValue(ctx, config))(t)
	must(js.CreateOrUpdateKeyValue(ctx, config))(t)
	kv := must(js.KeyValue(ctx, "B"))(t)
	first := must(kv.Create(ctx, "a", []byte("1")))(t)
	must(kv.Update(ctx, "a", []byte("2"), first))(t)
	for _, key := range []string{"b", "c", "d"} {
		must(kv.PutString(ctx, key, key))(t)
	}
	noError(t, errors.Join(kv.Delete(ctx, "c"), kv.Purge(ctx, "d"), kv.PurgeDeletes(ctx, jetstream.DeleteMarkersOlderThan(-1))))
	values := string(must(kv.GetRevision(ctx, "a", first))(t).Value()) + string(must(kv.Get(ctx, "a"))(t).Value())
	if keys := must(kv.Keys(ctx))(t); values != "12" || !slices.Equal(keys, []string{"a", "b"}) {
		t.Errorf("values %s, keys %q", values, keys)
	}
	counts := []int{
		len(must(kv.History(ctx, "a"))(t)), int(must(kv.Status(ctx))(t).Values()),
		initialUpdates(t, must(kv.Watch(ctx, "a"))(t)), initialUpdates(t, must(kv.WatchAll(ctx))(t)),
		initialUpdates(t, must(kv.WatchFiltered(ctx, []string{"a", "b"}))(t)),
		drainChannel(must(kv.ListKeys(ctx))(t).Keys()), drainChannel(must(kv.ListKeysFiltered(ctx, "b"))(t).Keys()),
		drainChannel(js.KeyValueStoreNames(ctx).Name()), drainChannel(js.KeyValueStores(ctx).Status()),
	}
	if want := []int{2, 3, 1, 2, 2, 2, 1, 1, 1}; !slices.Equal(counts, want) {
		t.Errorf("counts %v, want %v", counts, want)
	}
	must(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "M", Mirror: &jetstream.StreamSource{Name: "B"}}))(t)
	noError(t, js.DeleteKeyValue(ctx, "M"))
}

func drainChannel[T any](c <-chan T) (n int) {
	for range c {
		n++
	}
	return n
}

func useObjectStore(ctx context.Context, t *testing.T, js jetstream.JetStream) {
	must(js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "O"}))(t)
	must(js.UpdateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "O", Description: "updated"}))(t)
	other := must(js.CreateOrUpdateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "P"}))(t)
	store := must(js.ObjectStore(ctx, "O"))(t)
	data, file := bytes.Repeat([]byte("needs flow control "), 300_000), filepath.Join(t.TempDir(), "copy")
	large := must(store.PutBytes(ctx, "large", data))(t)
	must(store.PutString(ctx, "small", "text"))(t)
	must(store.AddLink(ctx, "link", large))(t)
	must(store.AddBucketLink(ctx, "bucket", other))(t)
	noError(t, errors.Join(store.GetFile(ctx, "link", file), store.UpdateMeta(ctx, "small", jetstream.ObjectMeta{Name: "renamed"})))
	must(store.PutFile(ctx, file))(t)
	if !bytes.Equal(must(os.ReadFile(file))(t), data) || !bytes.Equal(must(store.GetBytes(ctx, file))(t), data) ||
		must(store.GetString(ctx, "renamed"))(t) != "text" || must(store.GetInfo(ctx, "large"))(t).Size != uint64(len(data)) {
		t.Error("an object has changed")
	}
	noError(t, store.Delete(ctx, file))
	watcher := must(store.Watch(ctx, jetstream.IgnoreDeletes()))(t)
	watched := 0
	for <-watcher.Updates() != nil {
		watched++
	}
	counts := []int{watched, len(must(store.List(ctx))(t)), drainChannel(js.ObjectStoreNames(ctx).Name()), drainChannel(js.ObjectStores(ctx).Status())}
	if want := []int{4, 4, 2, 2}; !slices.Equal(counts, want) {
		t.Errorf("counts %v, want %v", counts, want)
	}
	noError(t, errors.Join(watcher.Stop(), store.Seal(ctx), js.DeleteObjectStore(ctx, "P")))
	if !must(store.Status(ctx))(t).Sealed() {
		t.Error("the store is not sealed")
	}
}

func useConsumers(ctx context.Context, t *testing.T, nc *nats.Conn, js jetstream.JetStream) {
	for _, group := range []string{"", "workers"} {
		config := jetstream.ConsumerConfig{Durable: "push" + group, DeliverSubject: "deliver.push" + group, DeliverGroup: group}
		must(js.CreatePushConsumer(ctx, "KV_B", config))(t)
		sub := must(nc.QueueSubscribeSync(config.DeliverSubject, group))(t)
		noError(t, must(sub.NextMsgWithContext(ctx))(t).AckSync(nats.AckWait(patience)))
		config.AckWait = time.Minute
		must(js.UpdatePushConsumer(ctx, "KV_B", config))(t)
	}
	pull := must(js.CreateConsumer(ctx, "KV_B", jetstream.ConsumerConfig{Durable: "pull"}))(t)
	noError(t, must(pull.Next())(t).DoubleAck(ctx))
	must(must(js.OrderedConsumer(ctx, "KV_B", jetstream.OrderedConsumerConfig{}))(t).Next())(t)
}
