package deployments

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/spec/assert"
)

// object is a block of a configuration. The configuration file of a server may be JSON too.
type object = map[string]any

// set sets an option whose name is a path, such as "limits.max_payload".
func set(o object, path string, value any) {
	first, rest, nested := strings.Cut(path, ".")
	if !nested || first == "weir" { // the keys of Weir's metadata have a dot
		o[path] = value
		return
	}
	if _, exists := o[first].(object); !exists {
		o[first] = object{}
	}
	set(o[first].(object), rest, value)
}

// block returns those options of a step that begin with a prefix, without it. Durations stay texts unless nanos is set.
func block(s step, prefix string, nanos bool) object {
	o := object{}
	for _, key := range s.keys() {
		path, found := strings.CutPrefix(key, prefix)
		if !found {
			continue
		}
		if !strings.HasPrefix(s.text(key), "[") {
			set(o, path, typed(s.text(key), nanos && !strings.HasPrefix(path, "metadata.")))
			continue
		}
		items := []any{}
		for _, item := range s.list(key) {
			items = append(items, typed(item, nanos))
		}
		set(o, path, items)
	}
	return o
}

func typed(text string, nanos bool) any {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	if d, err := time.ParseDuration(text); err == nil && nanos {
		return d
	}
	if text == "true" {
		return true
	}
	return text
}

func encode(value any) []byte {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	assert.True(e.Encode(value) == nil, "a configuration is JSON")
	return text.Bytes()
}

// decode returns a configuration as nats.go has it, which ignores the options that only concern the story.
func decode[T any](o object) (config T) {
	if metadata, ok := o["metadata"].(object); ok {
		for key, value := range metadata {
			metadata[key] = fmt.Sprint(value)
		}
	}
	if err := json.Unmarshal(encode(o), &config); err != nil {
		panic(unplayable(fmt.Sprintf("nats.go does not accept the value of an option: %v", err)))
	}
	return config
}

const password = "sesame"

// inboxPrefix begins the inboxes of a user.
func inboxPrefix(user string) string {
	if user == "alice" || user == "bob" {
		return "_INBOX_" + user
	}
	return "_INBOX"
}

// narrowLink is what the clients of a story need on a link, and what nats-server needs there for mirrors and sources.
var narrowLink = strings.Fields(`a.> b.> _INBOX.> _INBOX_alice.> _INBOX_bob.> _R_.> deliver.> $MQTT.> $JS.*.API.> $JS.ACK.> $JS.FC.> $JSC.R.> $JS.S.> $JS.M.>`)

// serverConfig returns the configuration file of a site. users has the present permissions of alice and bob.
func serverConfig(s story, site string, users []step) []byte {
	here, hub, options := s.find("site", site), s.find("site", "hub"), s.find("account", "A")
	a := object{"jetstream": object{"enabled": true}}
	for _, prefix := range []string{"jetstream.", "limits.", "msg_trace."} {
		for key, value := range block(options, prefix, false) {
			set(a, prefix+key, value)
		}
	}
	if options.has("mapping") {
		a["mappings"] = object{"m.y": "a.y"}
	}
	leafNodes, accounts := block(here, "leafnodes.", false), object{"A": a}
	file := object{"jetstream": object{"domain": site}, "accounts": accounts, "leafnodes": leafNodes}
	if here.has("max_file_store") {
		set(file, "jetstream.max_file_store", here.number("max_file_store"))
	}

	if !here.has("no_mqtt") {
		file["mqtt"] = block(here, "mqtt.", false)
		set(file, "mqtt.port", 1883)
	}

	logins := []object{{"user": "admin"}}
	for _, user := range users {
		logins = append(logins, userConfig(user))
	}
	if site == "hub" {
		accounts["B"], leafNodes["port"] = importerConfig(options, a), 7422
		var links []object
		for _, leaf := range s.leaves() {
			links = append(links, linkUser(leaf.name, leaf, hub), linkUser(leaf.name+secondLogin, leaf, hub))
		}
		switch {
		case hub.has("callout") || len(links) == 0:
		case hub.has("link_users"):
			set(leafNodes, "authorization.users", links)
		default:
			logins = append(logins, links...)
		}
	} else {
		remote := block(here, "remote.", false)
		remote["url"], remote["account"] = fmt.Sprintf("nats-leaf://%s:%s@hub.example", cmp.Or(here.text("login"), site), password), "A"
		if here.has("servers") || hub.has("servers") {
			delete(remote, "hub") // with reversed roles, a cluster on either side would need other remotes
		}
		leafNodes["remotes"] = []object{remote}
	}

	// The users of the leafnodes block would inherit the default permissions too, and cannot have their own.
	inherited := s.find("user", "alice").has("inherited") && !hub.has("link_users", "callout")
	for _, login := range logins {
		login["password"] = password
		if _, restricted := login["permissions"]; inherited && !restricted {
			set(login, "permissions.publish", ">")
		}
	}
	if alice := logins[1]; inherited && users[0].has("subscribe.allow", "subscribe.deny", "publish.allow", "publish.deny") {
		a["default_permissions"] = alice["permissions"]
		delete(alice, "permissions")
	}
	a["users"] = logins
	return encode(file)
}

// quotas are the options of sites and of the account that the operator lifts at the end of a story.
var quotas = []string{"max_file_store", "jetstream.max_file", "jetstream.max_memory", "jetstream.max_streams"}

func (s story) hasQuota() bool {
	return slices.ContainsFunc(s, func(step step) bool { return step.has(quotas...) })
}

// withAmpleQuotas returns a step whose quotas no story reaches.
func (s step) withAmpleQuotas() step {
	for _, quota := range quotas {
		if s.has(quota) {
			s = s.with(map[string]string{quota: "1000000000"})
		}
	}
	return s
}

// leaves returns the steps that declare leaf nodes.
func (s story) leaves() story {
	return slices.DeleteFunc(s.all("site"), func(site step) bool { return site.name == "hub" })
}

func userConfig(user step) object {
	permissions := object{}
	for _, key := range []string{"subscribe.deny", "publish.deny", "publish.allow"} {
		if user.has(key) {
			set(permissions, key, user.list(key))
		}
	}
	if user.has("subscribe.allow") {
		allowed := append(user.list("subscribe.allow"), inboxPrefix(user.name)+".>")
		for i := range user.number("padding") {
			allowed = append(allowed, fmt.Sprintf("%c.%036d", "ab"[i%2], i))
		}
		set(permissions, "subscribe.allow", allowed)
		permissions["check_reads"] = checked(user)
	}
	if user.has("allow_responses") && user.has("publish.allow") {
		permissions["allow_responses"] = object{"max": 1, "expires": "1m"}
	}
	login := object{"user": user.name}
	if len(permissions) > 0 {
		login["permissions"] = permissions
	}
	if user.has("allowed_connection_types") {
		login["allowed_connection_types"] = user.list("allowed_connection_types")
	}
	return login
}

// checked reports whether a user has check_reads, which needs a short allow list that selects no inboxes of others.
func checked(user step) bool {
	return user.has("check_reads") && user.has("subscribe.allow") && !user.has("padding") && !strings.Contains(user.text("subscribe.allow"), "[*")
}

// secondLogin ends the name of the other user with which a leaf node can log in.
const secondLogin = "-renewed"

func linkUser(name string, site, hub step) object {
	login := object{"user": name, "password": password}
	if hub.has("link_users") {
		login["account"] = "A"
		return login
	}
	permissions := block(site, "link.", false)
	if site.has("narrow_link") {
		set(permissions, "publish.allow", narrowLink)
		set(permissions, "subscribe.allow", narrowLink)
	}
	if len(permissions) > 0 {
		login["permissions"] = permissions
	}
	return login
}

// importerConfig returns the account B, and gives the account A the exports that B imports.
func importerConfig(options step, a object) object {
	exports, imports := []object{}, []object{}
	if options.has("stream_import") {
		taken := block(options, "import.", false)
		taken["stream"] = object{"account": "A", "subject": "a.>"}
		exports, imports = append(exports, object{"stream": "a.>"}), append(imports, taken)
	}
	if options.has("service_import") {
		offered := block(options, "service.", false)
		offered["service"] = "b.>"
		exports = append(exports, offered)
		imports = append(imports, object{"service": object{"account": "A", "subject": "b.>"}, "share": options.has("share")})
	}
	if options.has("copy_import") {
		const api, flowControl, deliveries = "$JS.API.CONSUMER.>", "$JS.FC.>", "deliver." + otherAccount + ".>"
		exports = append(exports, object{"service": api}, object{"service": flowControl}, object{"stream": deliveries})
		imports = append(imports, object{"service": object{"account": "A", "subject": api}, "to": "$JS." + otherAccount + ".API.CONSUMER.>"},
			object{"service": object{"account": "A", "subject": flowControl}}, object{"stream": object{"account": "A", "subject": deliveries}})
	}
	for _, export := range exports {
		if options.has("private_exports") {
			export["accounts"] = []string{"B"}
		}
	}
	a["exports"] = exports
	return object{"jetstream": "enabled", "imports": imports, "users": []object{{"user": "guest", "password": password}}}
}

// otherAccount takes the place of a domain in the prefixes under which the account B reaches the streams of A.
const otherAccount = "exporter"

// archiveSubjects are those of a stream that captures what others republish.
const archiveSubjects = "[r.*.*]"

func (s step) isArchive() bool { return s.text("subjects") == archiveSubjects }

// streamConfig returns the configuration that a step declares at a site. siteOf says where an origin is, or returns otherAccount.
func streamConfig(s step, site string, created time.Time, siteOf func(stream string) string) jetstream.StreamConfig {
	o := block(s, "", true)
	o["name"] = s.name
	for _, composed := range []string{"mirror", "subject_transform", "republish", "placement"} {
		delete(o, composed)
	}
	c := decode[jetstream.StreamConfig](o)
	c.MirrorDirect = c.MirrorDirect && s.has("mirror")
	c.DenyDelete, c.DenyPurge = c.DenyDelete || c.Sealed, c.DenyPurge || c.Sealed
	if s.has("subject_transform") {
		c.SubjectTransform = &jetstream.SubjectTransformConfig{Source: "*.y", Destination: "{{wildcard(1)}}.z"}
	}
	if s.has("republish") {
		c.RePublish = &jetstream.RePublish{Source: ">", Destination: "r.>", HeadersOnly: s.has("republish.headers_only")}
	}
	if s.has("placement") {
		c.Placement = &jetstream.Placement{Cluster: strings.Replace(site, "hub", "weirtest", 1)}
	}

	for _, origin := range originsOf(s) {
		for _, filter := range filtersOfCopy(s) {
			source := sourceConfig(s, origin, filter, created)
			if domain := siteOf(origin); domain != site {
				source.External = &jetstream.ExternalStream{APIPrefix: "$JS." + domain + ".API"}
				if s.has("from.deliver") || domain == otherAccount {
					source.External.DeliverPrefix = "deliver." + domain + "." + s.name
				}
			}
			c.Sources = append(c.Sources, source)
		}
	}
	if s.has("mirror") && len(c.Sources) > 0 {
		c.Mirror, c.Sources = c.Sources[0], nil
	}
	return c
}

func sourceConfig(s step, origin, filter string, created time.Time) *jetstream.StreamSource {
	source := &jetstream.StreamSource{Name: origin, OptStartSeq: uint64(s.number("from.opt_start_seq"))}
	if s.has("from.rename") {
		last := strings.Replace(filter[2:], "*", fmt.Sprintf("{{wildcard(%d)}}", strings.Count(filter, "*")), 1)
		source.SubjectTransforms = []jetstream.SubjectTransformConfig{{Source: filter, Destination: "t." + last}}
	} else if filter != ">" {
		source.FilterSubject = filter
	}
	if s.has("from.opt_start_time") {
		source.OptStartTime = &created
	}
	if s.has("from.consumer") {
		source.Consumer = &jetstream.StreamConsumerSource{Name: "FOR_" + s.name, DeliverSubject: "deliver.feed." + s.name + "." + origin}
	}
	return source
}

// filtersOfCopy returns the filter of each source that a stream has for one origin.
func filtersOfCopy(s step) []string {
	switch filters := s.list("from.filter_subject"); {
	case len(filters) > 0 && s.has("mirror"):
		return filters[:1]
	case len(filters) > 0:
		return filters
	case s.has("from.rename"):
		return []string{"*.*"}
	}
	return []string{">"}
}

// originsOf returns the streams that a stream copies.
func originsOf(s step) []string {
	origins := s.list("from")
	if s.has("mirror") {
		return origins[:min(1, len(origins))]
	}
	return origins
}

// ackWait is that of every consumer without a back-off.
const ackWait = 5 * time.Second

// priorityGroup is the group of a consumer with a priority policy.
const priorityGroup = "all"

func consumerConfig(s step, user string, now time.Time) jetstream.ConsumerConfig {
	o := block(s, "", true)
	o["ack_policy"] = cmp.Or(s.text("ack_policy"), "explicit")
	delete(o, "pause_until")
	c := decode[jetstream.ConsumerConfig](o)
	c.Durable, c.AckWait = s.name, ackWait
	if s.has("ephemeral") {
		c.Durable, c.Name, c.InactiveThreshold = "", s.name, 30*time.Minute
	}
	if c.FilterSubject != "" {
		c.FilterSubjects = nil
	}
	if s.has("pause_until") {
		c.PauseUntil = new(now.Add(s.duration("pause_until")))
	}
	switch c.DeliverPolicy {
	case jetstream.DeliverByStartTimePolicy:
		c.OptStartTime = &now
	case jetstream.DeliverByStartSequencePolicy:
		c.OptStartSeq = 1
	}
	if c.PriorityPolicy != jetstream.PriorityPolicyNone {
		c.PriorityGroups = []string{priorityGroup}
	}
	if c.PriorityPolicy != jetstream.PriorityPolicyPinned {
		c.PinnedTTL = 0
	}
	if s.text("mode") == "push" {
		c.DeliverSubject, c.IdleHeartbeat = "deliver.to."+s.name, 5*time.Second
		if prefix := inboxPrefix(user); prefix != "_INBOX" {
			c.DeliverSubject = prefix + ".push." + s.name // a restricted user may have no right to another subject
		}
	}
	return c
}
