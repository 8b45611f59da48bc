package deployments

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/node/config"
	"weir/node/embedded/configfile"
	"weir/spec/gate"
)

// options are the structs in which the server keeps the options of streams, consumers, accounts and links.
type options struct {
	Stream   jsapi.StreamConfig
	Consumer jsapi.ConsumerConfig
	Account  config.Account
	Links    config.LeafNodes
}

const (
	noSockets   = "the links of weirtest have no addresses, sockets, TLS, WebSockets or compression"
	noKeys      = "weirtest has no operators, and signing with a key tests nothing beyond the login"
	onlyServers = "only servers set it, for the consumers of mirrors and sources"
)

// notDrawn says why no story sets an option. It holds for all fields within that option.
var notDrawn = map[string]string{
	"Consumer.Direct":   onlyServers,
	"Consumer.Sourcing": onlyServers,

	"Stream.Placement.Tags":      "the servers of weirtest have no tags",
	"Stream.Placement.Preferred": "it belongs to the request that moves a leader",

	"Account.Users.Nkey":                    noKeys,
	"Account.Imports.Activated":             noKeys,
	"Account.Imports.ExpiresAt":             noKeys,
	"Account.Exports.TokenPosition":         "no subject of a story names an account",
	"Account.Mappings.Destinations.Cluster": "the rules follow a message under one subject at all sites",

	"Links.Host": noSockets, "Links.Advertise": noSockets, "Links.NoAdvertise": noSockets, "Links.TLS": noSockets, "Links.Compression": noSockets,
	"Links.WriteDeadlineNanos": noSockets, "Links.WriteTimeout": noSockets, "Links.DialTimeoutNanos": noSockets,
	"Links.User": "it is short for a list of one user", "Links.Password": "it is short for a list of one user",
	"Links.Account": "it is short for a list of one user", "Links.Nkey": noKeys,

	"Links.Remotes.URLs.Path": noSockets, "Links.Remotes.NoRandomize": noSockets, "Links.Remotes.IgnoreDiscovered": noSockets,
	"Links.Remotes.TLS": noSockets, "Links.Remotes.Protected": noSockets, "Links.Remotes.WebSocket": noSockets, "Links.Remotes.Deflate": noSockets,
	"Links.Remotes.NoMasking": noSockets, "Links.Remotes.Compression": noSockets, "Links.Remotes.Proxy": noSockets,
	"Links.Remotes.DialTimeoutNanos": noSockets, "Links.Remotes.InfoTimeoutNanos": noSockets,
	"Links.Remotes.Credentials": noKeys, "Links.Remotes.Seed": noKeys,
	"Links.Remotes.Disabled": "a site without a link is a deployment of its own",
}

// optionsSet says for each option, by its path of fields, whether any story has set it.
type optionsSet map[string]bool

// add walks through a value, or through its type alone if v is not valid.
func (seen optionsSet) add(path string, t reflect.Type, v reflect.Value) {
	switch {
	case notDrawn[path] != "":
		seen[path] = false
	case t.Kind() == reflect.Pointer && t.Elem() != reflect.TypeFor[jsapi.Time]():
		if v.IsValid() {
			v = v.Elem()
		}
		seen.add(path, t.Elem(), v)
	case t.Kind() == reflect.Slice:
		seen.add(path, t.Elem(), reflect.Value{})
		for i := 0; v.IsValid() && i < v.Len(); i++ {
			seen.add(path, t.Elem(), v.Index(i))
		}
	case t.Kind() == reflect.Struct:
		for field := range t.Fields() {
			if inner := (reflect.Value{}); field.IsExported() {
				if v.IsValid() {
					inner = v.FieldByIndex(field.Index)
				}
				seen.add(path+"."+field.Name, field.Type, inner)
			}
		}
	default:
		// A limit of -1 is no limit, which the server fills in by itself.
		seen[path] = seen[path] || v.IsValid() && !v.IsZero() && !(v.CanInt() && v.Int() < 0)
	}
}

// asServerSees decodes what nats.go sends for a configuration.
func asServerSees[T any](t *testing.T, sent any) (config T) {
	if err := json.Unmarshal(encode(sent), &config); err != nil {
		t.Fatal(err)
	}
	return config
}

func TestEveryOptionIsDrawn(t *testing.T) {
	gate.Only(t, "draws hundreds of stories")
	set := optionsSet{}
	for field := range reflect.TypeFor[options]().Fields() {
		set.add(field.Name, field.Type, reflect.Value{})
	}
	note := func(path string, value any) { set.add(path, reflect.TypeOf(value), reflect.ValueOf(value)) }
	for _, extension := range jsapi.ConsumerExtensions {
		set[extension.Key] = false
	}

	file, now := filepath.Join(t.TempDir(), "weir.conf"), time.Unix(1e9, 0)
	for seed := range 600 {
		s := stories.Example(seed)
		for _, declared := range slices.Concat(s.all("stream"), s.all("update")) {
			declared = s.find("stream", declared.name).with(declared.options)
			siteOf := func(origin string) string { return s.find("stream", origin).text("at") }
			note("Stream", asServerSees[jsapi.StreamConfig](t, streamConfig(declared, declared.text("at"), now, siteOf)))
		}
		for _, declared := range s.all("consume") {
			c := asServerSees[jsapi.ConsumerConfig](t, consumerConfig(declared, "admin", now))
			note("Consumer", c)
			for key := range c.Metadata {
				set[key] = true
			}
		}
		for _, site := range s.all("site") {
			if err := os.WriteFile(file, serverConfig(s, site.name, s.all("user")), 0o600); err != nil {
				t.Fatal(err)
			}
			portable, err := configfile.ReadPortable(file)
			if err != nil {
				t.Fatalf("%v, in the story\n%v", err, s)
			}
			note("Links", portable.Linked().LeafNodes)
			note("Account", portable.Accounts)
		}
	}

	for _, path := range slices.Sorted(maps.Keys(set)) {
		if !set[path] && notDrawn[path] == "" {
			t.Errorf("no story sets %s; add it to options.go, and let the rules know if it changes what users may expect", path)
		}
	}
	for path := range notDrawn {
		if _, exists := set[path]; !exists {
			t.Errorf("notDrawn lists %s, which is no option", path)
		}
	}
}
