package deployments

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// A story has at most one key-value bucket, and one object in an object store.
const (
	bucketName = "K"
	storeName  = "O"
	objectName = "file"
	keysMax    = 12
	chunkBytes = 1000
)

func keyName(i int) string { return fmt.Sprint("k", i) }

func (r *run) createBucket(s step) {
	who := r.clientOf(s)
	js := r.jetStream(who, who.site, "owner")
	config := jetstream.KeyValueConfig{Bucket: bucketName, History: uint8(s.number("history")), Replicas: r.servers(who.site)}
	if r.bucket != nil {
		return
	}
	q := r.ask(s, who, nil)
	if r.conclude(q, r.persist(func(ctx context.Context) error { return second(js.CreateOrUpdateKeyValue(ctx, config)) })) {
		r.record(func() { r.bucket = &bucket{client: who} })
	}
}

// openBucket returns nil if there is no bucket, or if the client does not reach it.
func (r *run) openBucket(who client, name string, more ...nats.Option) (kv jetstream.KeyValue) {
	if r.bucket == nil {
		return nil
	}
	js := r.jetStream(who, r.bucket.site, name, more...)
	q := r.ask(step{verb: "open", name: bucketName}, who, nil)
	if !r.conclude(q, r.persist(func(ctx context.Context) (err error) { kv, err = js.KeyValue(ctx, bucketName); return err })) {
		return nil
	}
	return kv
}

// write puts or deletes the first keys, one after the other. With a pause between the keys, it does so in the background.
func (r *run) write(s step) {
	kv := r.openBucket(r.clientOf(s), "writer")
	if kv == nil {
		return
	}
	writeAll := func() {
		for i := range min(max(s.number("keys"), 1), keysMax) {
			w, q := &write{key: keyName(i), sent: time.Now()}, r.ask(s, r.clientOf(s), nil)
			r.record(func() {
				if r.bucket.writes = append(r.bucket.writes, w); s.verb == "put" {
					w.value = strconv.Itoa(len(r.bucket.writes))
				}
			})
			var err error
			if w.value == "" {
				err = kv.Delete(context.Background(), w.key)
			} else {
				_, err = kv.PutString(context.Background(), w.key, w.value)
			}
			if !r.conclude(q, err) {
				return
			}
			r.record(func() { w.acked = time.Now() })
			time.Sleep(s.duration("every"))
		}
	}
	if s.has("every") {
		r.tasks.Go(writeAll)
	} else {
		writeAll()
	}
}

// listTimeout is long enough for nats.go to notice a silent consumer and to replace it.
const listTimeout = time.Minute

func (r *run) listKeys(s step) {
	who := r.clientOf(s)
	kv := r.openBucket(who, "lister")
	if kv == nil {
		return
	}
	q := r.ask(s, who, nil)
	r.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
		defer cancel()
		keys, err := kv.Keys(ctx)
		r.record(func() {
			// At the deadline, Keys returns a part of the list without an error.
			if q.denial = denial(err); (err == nil || errors.Is(err, jetstream.ErrNoKeysFound)) && ctx.Err() == nil {
				q.listed, q.answered = append([]string{}, keys...), time.Now()
			}
		})
	})
}

func (r *run) watch(s step) {
	w := &watcher{step: s, client: r.clientOf(s), since: time.Now(), connection: &connection{}, values: map[string]string{}}
	// The context ends after the connection, because nats.go could otherwise stop the watcher under a mutex.
	ctx, cancel := context.WithCancel(context.Background())
	r.t.Cleanup(cancel)
	kv := r.openBucket(w.client, "watcher", r.follow(w.connection)...)
	if kv == nil {
		return
	}
	q := r.ask(s, w.client, nil)
	watching, err := kv.WatchAll(ctx)
	if r.record(func() { q.denial = denial(err) }); err != nil {
		return
	}
	r.record(func() { r.bucket.watchers = append(r.bucket.watchers, w) })
	go func() {
		for entry := range watching.Updates() {
			r.record(func() {
				if entry != nil && entry.Operation() == jetstream.KeyValuePut {
					w.values[entry.Key()] = string(entry.Value())
				} else if entry != nil {
					delete(w.values, entry.Key())
				}
			})
		}
	}()
}

// uploadObject replaces the object, in a store at the hub.
func (r *run) uploadObject(s step) {
	u := &upload{client: r.clientOf(s), sent: fmt.Sprint(time.Now().UnixNano(), strings.Repeat(".", s.number("size")))}
	js, q := r.jetStream(u.client, "hub", "uploader"), r.ask(s, u.client, nil)
	err := r.persist(func(ctx context.Context) error {
		store, err := js.CreateOrUpdateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: storeName, Replicas: r.servers("hub")})
		if err != nil {
			return err
		}
		meta := jetstream.ObjectMeta{Name: objectName, Opts: &jetstream.ObjectMetaOptions{ChunkSize: chunkBytes}}
		return second(store.Put(ctx, meta, strings.NewReader(u.sent)))
	})
	u.acked = r.conclude(q, err)
	r.record(func() { r.upload = u })
}

func (r *run) surveyBucket() {
	if u := r.upload; u != nil && u.acked {
		js := r.jetStream(client{site: "hub", user: "admin"}, "hub", "survey")
		var text string
		if err := r.persist(func(ctx context.Context) error {
			store, err := js.ObjectStore(ctx, storeName)
			if err == nil {
				text, err = store.GetString(ctx, objectName)
			}
			return err
		}); err != nil {
			text = err.Error()
		}
		r.record(func() { u.downloaded = text })
	}

	if r.bucket == nil {
		return
	}
	kv, values := r.openBucket(r.bucket.client, "survey"), map[string]string{}
	for i := 0; i < keysMax && kv != nil; i++ {
		entry, err := kv.Get(context.Background(), keyName(i))
		if err == nil {
			values[entry.Key()] = string(entry.Value())
		} else if !errors.Is(err, jetstream.ErrKeyNotFound) {
			kv = nil
		}
	}
	if kv != nil {
		r.record(func() { r.bucket.values = values })
	}
}
