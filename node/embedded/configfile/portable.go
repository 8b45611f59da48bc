package configfile

import (
	"errors"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"

	"weir/node/config"
	"weir/node/config/syntax"
	"weir/transport/wire"
)

// The options that decide what clients may do, in all their spellings. Tests leave out every other option, so that a new one for an address
// or a directory cannot make them touch those of production.
var (
	portableTop = strings.Fields(`authorization accounts no_auth_user mappings maps system_account system jetstream mqtt feature_flags
		operator operators roots root root_operators root_operator trusted trusted_keys
		resolver account_resolver accounts_resolver resolver_preload resolver_pinned_accounts default_sentinel
		max_control_line max_connect_line max_payload max_pending max_connections max_conn max_subscriptions max_subs
		max_subscription_tokens max_sub_tokens ping_interval ping_max write_deadline write_timeout no_header_support`)
	portableJetStream = strings.Fields(`strict domain limits read_lease unsafe_ack_before_sync request_queue_limit info_queue_limit
		max_memory_store max_mem_store max_mem max_memory max_file_store max_file max_storage`)
)

// mqttListener are the options of the mqtt block that tests leave out.
var mqttListener = strings.Fields("listen host net port tls")

// Portable is the part of a configuration that holds on any machine: its accounts, logins, permissions, mappings and limits. It has no
// addresses, TLS, directories or links to other servers, and JetStream is always enabled.
type Portable struct {
	config.Config
	// tree holds the same options, with all variables and includes resolved.
	tree map[string]any
	// whole has all options of the file.
	whole config.Config
}

// ReadPortable reads a configuration file. A wrong option is an error even in the parts that are left out, but the certificates and
// directories that the file names need not exist. The entries of env, such as "SITE=shop", take the place of environment variables.
func ReadPortable(file string, env ...string) (*Portable, error) {
	lookupEnv := func(name string) (string, bool) {
		for _, entry := range slices.Backward(env) {
			if value, found := strings.CutPrefix(entry, name+"="); found {
				return value, true
			}
		}
		return os.LookupEnv(name)
	}
	read := func(file string) (string, error) {
		text, err := ReadText(file)
		return string(text), err
	}
	text, err := read(file)
	if err != nil {
		return nil, err
	}
	tree, err := parse(file, text, read, lookupEnv)
	if err != nil {
		return nil, err
	}
	whole, err := apply(tree)
	if err != nil {
		return nil, err
	}
	// Without a resolver, a server would dial the account server that the operator's JWT names.
	if t := &whole.Trust; t.Enabled() && (t.Dir != "" || t.URL != "" || !t.Resolver) {
		return nil, errors.New(file + `: the accounts are in a resolver's directory or on an account server, which a test must not use; ` +
			`in a copy of the file, write "resolver: MEMORY" and list the accounts in resolver_preload`)
	}

	p := &Portable{tree: portablePart(tree), whole: whole}
	if p.Config, err = apply(p.tree); err != nil {
		return nil, err
	}
	p.dropVariables(p.tree, p.Config)
	p.JetStream.Enabled = true
	p.Complete()
	return p, p.Check()
}

// Linked returns the configuration together with the file's leafnodes block and default domains, for a test that simulates the links. The
// block has no TLS for its port, and no compression. JetStream stays off if the file has none and relies on that of another domain.
func (p *Portable) Linked() config.Config {
	c := p.Config
	c.JetStream.Enabled = p.whole.JetStream.Enabled || len(p.whole.JetStream.DefaultDomains) == 0
	c.LeafNodes, c.JetStream.DefaultDomains = p.whole.LeafNodes, p.whole.JetStream.DefaultDomains
	l, off := &c.LeafNodes, wire.Compression{Mode: wire.CompressionOff}
	l.TLS, l.Compression, l.Remotes = nil, off, slices.Clone(l.Remotes)
	for i := range l.Remotes {
		l.Remotes[i].Compression = off
	}
	return c
}

// Whole returns all options of the file, without defaults that depend on other options. The caller must not change what they refer to.
func (p *Portable) Whole() config.Config { return p.whole }

// MapsLeafCertificates reports whether leaf nodes log in by their certificates, which they cannot do with Linked.
func (p *Portable) MapsLeafCertificates() bool {
	return p.whole.LeafNodes.TLS != nil && p.whole.LeafNodes.TLS.VerifyAndMap
}

func apply(tree map[string]any) (config.Config, error) {
	c := config.Default()
	_, err := c.Apply(tree)
	return c, err
}

func portablePart(tree map[string]any) map[string]any {
	keep(tree, func(option string) bool { return slices.Contains(portableTop, option) })
	for key, entry := range tree { // order-free: each entry by itself
		value := *entry.(*syntax.Value)
		block, _ := value.Data.(map[string]any)
		block = maps.Collect(maps.All(block)) // a variable may have put the same block elsewhere too
		switch strings.ToLower(key) {
		case "jetstream":
			keep(block, func(option string) bool { return slices.Contains(portableJetStream, option) })
		case "mqtt":
			if c, _ := apply(map[string]any{key: entry}); c.MQTT.Port == 0 { // the whole tree has been applied without an error
				delete(tree, key)
				continue
			}
			keep(block, func(option string) bool { return !slices.Contains(mqttListener, option) })
			block["port"] = &syntax.Value{Data: int64(-1)} // a block without a port has no effect
		default:
			continue
		}
		value.Data, value.Replaced = block, nil
		tree[key] = &value
	}
	return tree
}

func keep(block map[string]any, wanted func(option string) bool) {
	maps.DeleteFunc(block, func(key string, _ any) bool { return !wanted(strings.ToLower(key)) })
}

// dropVariables deletes the entries that serve only as variables, which would be unknown options in a text without references. An entry can
// be both a variable and an option, as default_permissions often is, and then the options differ from want without it.
func (p *Portable) dropVariables(data any, want config.Config) {
	switch data := data.(type) {
	case []any:
		for _, item := range data {
			p.dropVariables(item.(*syntax.Value).Data, want)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(data)) {
			entry := data[key].(*syntax.Value)
			if entry.Variable {
				delete(data, key)
				if got, err := apply(p.tree); err == nil && sameOptions(got, want) {
					continue
				}
				data[key] = entry
			}
			p.dropVariables(entry.Data, want)
		}
	}
}

// sameOptions compares two configurations, apart from where their options stand in the file.
func sameOptions(a, b config.Config) bool {
	for field, value := range reflect.ValueOf(a).Fields() {
		if field.IsExported() && !reflect.DeepEqual(value.Interface(), reflect.ValueOf(b).FieldByIndex(field.Index).Interface()) {
			return false
		}
	}
	return true
}

// Text returns the entries of the jetstream block and those of the top level, for the file of a server without an MQTT port. They
// include the passwords.
func (p *Portable) Text() (jetStream, topLevel string) {
	rest := maps.Clone(p.tree)
	for _, key := range slices.Sorted(maps.Keys(rest)) {
		switch strings.ToLower(key) {
		case "jetstream":
			jetStream += formatEntries(rest[key].(*syntax.Value).Data.(map[string]any))
			delete(rest, key)
		case "mqtt":
			delete(rest, key)
		}
	}
	return jetStream, formatEntries(rest)
}
