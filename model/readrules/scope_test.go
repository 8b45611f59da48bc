package readrules_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/readrules"
)

func config(t *testing.T, members string) *jsapi.StreamConfig {
	t.Helper()
	c := &jsapi.StreamConfig{Name: "S"}
	if err := json.Unmarshal([]byte("{"+members+"}"), c); err != nil {
		t.Fatal(err)
	}
	return c
}

// latest is a cluster that knows only the stream ORDERS.
var latest = readrules.Cluster{Origins: func(source *jsapi.StreamSource) *jsapi.StreamConfig {
	if source.Name != "ORDERS" {
		return nil
	}
	return &jsapi.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}
}}

func numbered(format string, n int) (patterns []string) {
	for i := range n {
		patterns = append(patterns, fmt.Sprintf(format, i))
	}
	slices.Sort(patterns)
	return patterns
}

// sent returns rules as the leader gets them.
func sent(t *testing.T, allow, deny []string, grants ...readrules.Grant) *readrules.Subscriber {
	t.Helper()
	return received(t, readrules.NewSubscriber(allow, deny, grants).AppendTo(nil))[0]
}

// received returns the rules of each user in a header.
func received(t rapid.TB, hdr []byte) (users []*readrules.Subscriber) {
	t.Helper()
	for value := range readrules.SubscriberValues(hdr) {
		user, err := readrules.ParseSubscriber(string(value))
		if err != nil {
			t.Fatal(err)
		}
		users = append(users, user)
	}
	return users
}

// surveyed returns the rules for a stream that holds some subjects.
func surveyed(scope *readrules.Scope, subjects []string) *readrules.Rules {
	stream := new(stored)
	for _, text := range subjects {
		stream.store(text)
	}
	rules, _, _ := scope.Survey().Step(stream, math.MaxInt)
	return rules
}

const (
	orders   = `"subjects":["orders.>"]`
	sessions = `"name":"$MQTT_weir","subjects":["$MQTT.weir.>"]`
	far      = `"mirror":{"name":"FAR"}`
	farMoved = `"mirror":{"name":"FAR","subject_transforms":[{"src":">","dest":"copy.>"}]}`
	bucket   = `"name":"KV_b","subjects":["$KV.b.>"]`
	merged   = `"name":"KV_c","sources":[{"name":"KV_b","subject_transforms":[{"src":"$KV.b.>","dest":"$KV.c.>"}]}]`
	renamed  = `"sources":[{"name":"ORDERS","subject_transforms":[{"src":"orders.>","dest":"copy.>"}]}]`

	partitioned = `"subjects":["jobs.*"],"subject_transform":{"src":"jobs.*","dest":"{{partition(3,1)}}.{{wildcard(1)}}"}`
	tenantFirst = `"subjects":["jobs.*"],"subject_transform":{"src":"jobs.*","dest":"{{wildcard(1)}}.jobs"}`
)

func TestRulesRestrictTheStreamsThatTheyMention(t *testing.T) {
	list := strings.Fields
	devices, rpc := numbered("devices.%d.state", 300), list("*.*.rpc.>")
	grant := func(stream, pattern string) []readrules.Grant {
		return []readrules.Grant{{Stream: stream, Pattern: pattern}}
	}
	for name, c := range map[string]struct {
		allow, deny []string
		grants      []readrules.Grant
		stream      string
		holds       []string
		// refusal is part of the reason for refusing the whole stream, or "" if nothing is refused. readable is still covered.
		refusal, readable string
	}{
		"unmentioned":              {allow: list("events.>"), stream: orders},
		"allowed in two pieces":    {allow: list("orders.* orders.*.>"), stream: orders},
		"partly allowed":           {allow: list("orders.status"), stream: orders, refusal: `all of "orders.>"`, readable: "orders.status"},
		"partly denied":            {deny: list("orders.secret.>"), stream: orders, refusal: `"orders.secret.>"`, readable: "orders.open.>"},
		"a former subject":         {deny: list("old.>"), stream: orders, holds: []string{"old.1"}, refusal: `"old.>"`, readable: "orders.>"},
		"an open mirror":           {deny: list("orders.secret"), stream: `"mirror":{"name":"ORDERS","filter_subject":"orders.new"}`},
		"a mirror of the rest":     {allow: list("orders.status"), stream: `"mirror":{"name":"ORDERS","filter_subject":"orders.new"}`, refusal: "orders.new"},
		"denied and renamed":       {deny: list("orders.secret.>"), stream: renamed, refusal: `"copy.secret.>"`, readable: "copy.open.>"},
		"allowed and renamed":      {allow: list("orders.>"), stream: renamed},
		"renamed for the user":     {allow: list("copy.>"), deny: list("orders.>"), stream: renamed},
		"partitioned":              {deny: list("$SYS.>"), stream: partitioned},
		"partitioned, $SYS stored": {deny: list("$SYS.>"), stream: partitioned, holds: []string{"$SYS.a"}, refusal: `"$SYS.>"`},
		"partitioned, unmentioned": {allow: list("news.>"), stream: partitioned, holds: []string{"0.a"}},
		"partitioned, not denied":  {deny: list("admin.>"), stream: partitioned, holds: []string{"0.a"}},
		"one partition allowed":    {allow: list("1.>"), stream: partitioned, refusal: `all of "*.*"`, readable: "1.a"},
		"one partition denied":     {deny: list("1.>"), stream: partitioned, refusal: `"1.>"`, readable: "0.>"},
		"a key of all partitions":  {allow: list("*.a"), stream: partitioned, refusal: `all of "*.*"`, readable: "0.a"},
		"a tenant first":           {allow: list("news.>"), stream: tenantFirst, refusal: `all of "*.jobs"`, readable: "news.jobs"},
		"a far filter":             {deny: list("$SYS.>"), stream: `"mirror":{"name":"FAR","filter_subject":"*.orders"}`},
		"an MQTT topic":            {deny: list("door.>"), stream: sessions, refusal: `"$MQTT.weir.door.>"`, readable: "$MQTT.weir.lamp"},
		"no MQTT topic":            {deny: list("$SYS.>"), stream: sessions},
		"a far origin":             {allow: list("events.>"), deny: list("payroll.>"), stream: far, holds: []string{"orders.1"}},
		"an allowed far origin":    {allow: list("eu.orders.>"), stream: far, holds: numbered("eu.orders.%d", 5000)},
		"a mentioned far origin":   {allow: list("a.>"), stream: far, holds: append(numbered("a.%d", 5000), "b.1"), refusal: `">"`, readable: "a.>"},
		"a far bucket":             {allow: list("$KV.b.own.>"), stream: `"mirror":{"name":"KV_b"}`, refusal: `"$KV.b.>"`, readable: "$KV.b.own.x"},
		"large and unmentioned":    {allow: devices, stream: `"subjects":["orders.>","devices.*.log"]`},
		"large and allowed":        {allow: append(list("orders.>"), devices...), stream: orders},
		"large and mentioned":      {allow: devices, stream: `"subjects":["devices.>"]`, refusal: `all of "devices.>"`, readable: "devices.7.state"},
		"large and denied":         {deny: devices, stream: `"subjects":["devices.>"]`, refusal: `"devices.0.state"`, readable: "devices.300.state"},
		"large and irregular":      {allow: numbered("devices.%[1]d.%[1]d", 300), stream: orders},
		"large, nothing in common": {allow: numbered("%[1]d.%[1]d", 300), stream: `"subjects":["7.>"]`, refusal: `all of "7.>"`, readable: "7.7"},
		"large beside the stream":  {allow: devices, stream: `"subjects":["devices.other.>"]`},

		"a large allowed mirror":     {allow: list("orders.* *.*.ping"), stream: far, holds: numbered("orders.%d", 5000)},
		"one more in a large mirror": {allow: list("orders.*"), stream: far, holds: append(numbered("orders.%d", 5000), "orders.z.z"), refusal: `">"`},
		"a late former subject":      {deny: list("*.*.z"), stream: `"subjects":["a"]`, holds: append(numbered("a.%d.y", 5000), "a.z.z"), refusal: `"*.*.z"`},

		"far, renamed and unmentioned": {allow: list("events.>"), stream: farMoved, holds: list("copy.orders.new copy.orders.status")},
		"far, renamed and allowed":     {allow: list("orders.*"), stream: farMoved, holds: list("copy.orders.new copy.orders.status")},
		"far, renamed and mentioned": {
			allow: list("orders.status"), stream: farMoved, holds: list("copy.orders.new copy.orders.status"), refusal: `">"`, readable: "copy.orders.status",
		},

		"generic and allowed":         {allow: rpc, stream: bucket, holds: list("$KV.b.colour $KV.b.rpc.timeout")},
		"generic in a far bucket":     {allow: rpc, stream: far, holds: list("$KV.b.colour $KV.b.rpc.timeout")},
		"generic outside of buckets":  {allow: rpc, stream: orders, refusal: `all of "orders.>"`, readable: "orders.a.rpc.>"},
		"generic and denied":          {allow: list("events.>"), deny: rpc, stream: bucket, holds: list("$KV.b.colour")},
		"generic, denied and stored":  {allow: list("events.>"), deny: rpc, stream: bucket, holds: list("$KV.b.rpc.a"), refusal: "rpc", readable: "$KV.b.colour"},
		"generic, denied and renamed": {allow: list("events.>"), deny: rpc, stream: merged, holds: list("$KV.c.rpc.a"), refusal: "rpc", readable: "$KV.c.colour"},
		"a wildcard that names it":    {allow: list("*.b.public.>"), stream: bucket, refusal: `all of "$KV.b.>"`, readable: "$KV.b.public.a"},
		"all keys denied":             {deny: list("*.*.>"), stream: bucket, refusal: `"*.*.>"`},

		"granted keys":             {allow: list("$KV.b.own.>"), grants: grant("KV_b", "$KV.b.shared.>"), stream: bucket, refusal: "$KV.b.>", readable: "$KV.b.shared.a"},
		"granted without mention":  {allow: list("events.>"), grants: grant("KV_b", "$KV.b.shared.>"), stream: bucket},
		"the rest granted":         {allow: list("a"), grants: grant("*", "b"), stream: `"subjects":["a","b"]`},
		"granted in another":       {allow: list("a"), grants: grant("T", "b"), stream: `"subjects":["a","b"]`, refusal: `all of "b"`},
		"granted but denied":       {allow: list("a"), deny: list("b"), grants: grant("S", "b"), stream: `"subjects":["a","b"]`, refusal: `"b"`},
		"a rule for all of bucket": {allow: list("$KV.b.own.>"), grants: grant("KV_b", "$KV.b.>"), stream: bucket, refusal: "$KV.b.>"},
	} {
		rules := surveyed(sent(t, c.allow, c.deny, c.grants...).Scope(config(t, c.stream), latest), c.holds)
		switch {
		case (rules == nil) != (c.refusal == ""):
			t.Errorf("%s: the stream is restricted: %t", name, rules != nil)
		case rules == nil:
		case rules.CoversAll(nil) || !strings.Contains(rules.Refusal(), c.refusal):
			t.Errorf("%s: the whole stream is refused with %s", name, rules.Refusal())
		case c.readable != "" && !rules.Covers(c.readable):
			t.Errorf("%s: %s", name, rules.Refusal(c.readable))
		}
	}
}

func TestOnlyNewCopiesOfUnreadableSubjectsAreRefused(t *testing.T) {
	const republish = orders + `,"republish":{"src":">","dest":"out.>"}`
	users := []*readrules.Subscriber{sent(t, []string{"orders.status"}, nil), sent(t, nil, []string{"orders.secret.>"})}
	for _, c := range []struct {
		old, config string
		refused     bool
	}{
		{config: orders},
		{old: orders, config: `"subjects":["orders.>","returns.>"]`},
		{old: orders, config: `"subjects":["orders.status"]`, refused: true},
		{old: `"subjects":["orders.>","returns.>"]`, config: orders},
		{old: orders + `,"sources":[{"name":"FAR"}]`, config: orders},
		{old: `"subjects":["orders.>","returns.>"]`, config: `"subjects":["returns.>"]`, refused: true},
		{old: renamed, config: `"subjects":["news"]`, refused: true},
		{config: `"sources":[{"name":"ORDERS","filter_subject":"orders.status"}]`},
		{config: `"sources":[{"name":"ORDERS","filter_subject":"orders.status","consumer":{"name":"c"}}]`, refused: true},
		{config: `"mirror":{"name":"ORDERS"}`, refused: true},
		{config: renamed, refused: true},
		{old: renamed, config: renamed},
		{config: `"mirror":{"name":"FAR","filter_subject":"news.>"}`},
		{config: `"mirror":{"name":"FAR","filter_subject":"orders.>"}`, refused: true},
		{config: republish, refused: true},
		{old: republish, config: republish},
		{config: `"subjects":["news.>"],"republish":{"src":">","dest":"out.>"}`},
		{config: `"subjects":["news"],"republish":{"src":"news","dest":"$JS.API.CONSUMER.CREATE.ORDERS.c"}`, refused: true},
		{config: orders + `,"subject_transform":{"src":"orders.>","dest":"orders.status"}`, refused: true},
	} {
		var old *jsapi.StreamConfig
		if c.old != "" {
			old = config(t, c.old)
		}
		for _, user := range users {
			if refusal := user.CheckConfig(config(t, c.config), old, latest); (refusal != "") != c.refused {
				t.Errorf("%+v changes {%s} into {%s}, and gets %q", user, c.old, c.config, refusal)
			}
		}
	}
}

func TestAnUpdateOpensNoStoredMessage(t *testing.T) {
	const (
		fromFar   = `"sources":[{"name":"FAR"}]`
		transform = `"subject_transform":{"src":">","dest":"copy.>"}`
	)
	status, secret := sent(t, []string{"orders.status"}, nil), sent(t, nil, []string{"orders.secret.>"})
	for name, c := range map[string]struct {
		user              *readrules.Subscriber
		old, config, want string
	}{
		"forgetting the new name of a denied subject": {secret, orders + "," + renamed, orders, "would lift"},
		"granting a former subject by a transform": {
			status, `"subjects":["orders.>","old"]`,
			orders + `,"sources":[{"name":"ORDERS","subject_transforms":[{"src":"orders.status","dest":"old"}]}]`, "would lift",
		},
		"copying a former subject":          {status, "", `"mirror":{"name":"ORDERS","filter_subject":"old"}`, `all of "old"`},
		"copying an unknown origin":         {secret, "", fromFar, "give the mirror or source a filter"},
		"renaming an origin in two steps":   {secret, transform, transform + "," + fromFar, "give the mirror or source a filter"},
		"renaming all of an unknown origin": {secret, "", farMoved, "give the mirror or source a filter"},
		"copying hidden keys":               {sent(t, nil, []string{"*.*.rpc.>"}), "", `"mirror":{"name":"KV_b"}`, "rpc"},
		"turning a rule for all subjects into a grant": {
			sent(t, []string{"orders.status"}, nil, readrules.Grant{Stream: "S", Pattern: "orders.>"}), orders, `"subjects":["orders.>","other"]`, "would lift",
		},
	} {
		if refusal := c.user.CheckConfig(config(t, c.config), config(t, c.old), latest); !strings.Contains(refusal, c.want) {
			t.Errorf("%s: the refusal is %q", name, refusal)
		}
	}
}

func TestADeniedSystemSubjectPreventsNoCopyOfData(t *testing.T) {
	for _, members := range []string{far, renamed, partitioned, `"mirror":{"name":"FAR","filter_subject":"*.orders"}`} {
		if refusal := sent(t, nil, []string{"$SYS.>"}).CheckConfig(config(t, members), nil, latest); refusal != "" {
			t.Errorf("{%s} is refused: %s", members, refusal)
		}
	}
}

func TestAnAllowListPreventsNoCopyOfAnOriginElsewhere(t *testing.T) {
	user := sent(t, []string{"events.>"}, nil)
	for _, members := range []string{farMoved, far + `,"republish":{"src":">","dest":"out.>"}`, far + `,"subject_transform":{"src":">","dest":"copy.>"}`} {
		if refusal := user.CheckConfig(config(t, members), nil, latest); refusal != "" {
			t.Errorf("{%s} is refused: %s", members, refusal)
		}
	}
}

func TestAUserCannotHaveAnOriginElsewhereRepublishedToItself(t *testing.T) {
	user := sent(t, []string{"_INBOX.>", "events.>"}, nil)
	const filtered = `"sources":[{"name":"FAR","filter_subject":"events.>","external":{"api":"$JS.hub.API"}}]`
	for _, c := range []struct {
		origin, destination string
		refused             bool
	}{
		{origin: far, destination: "_INBOX.x.>", refused: true},
		{origin: far, destination: "events.copy.>", refused: true},
		{origin: far, destination: "out.>"},
		{origin: filtered, destination: "_INBOX.x.>"},
	} {
		members := fmt.Sprintf(`%s,"republish":{"src":">","dest":%q}`, c.origin, c.destination)
		if refusal := user.CheckConfig(config(t, members), nil, latest); strings.HasSuffix(refusal, "a filter") != c.refused {
			t.Errorf("{%s}: the refusal is %q", members, refusal)
		}
	}
}

func TestAStreamWithTooManyPartsCanHoldAnySubject(t *testing.T) {
	cluster := latest
	cluster.Scale = consumer.Scale(bits.Len(readrules.PartsMax) - 2)
	source := func(to string) string {
		return `{"name":"ORDERS","subject_transforms":[{"src":"orders.>","dest":"` + to + `.>"}]}`
	}
	two := source("a") + "," + source("b")

	for sources, restricted := range map[string]bool{two: false, two + "," + source("c"): true} {
		scope := sent(t, []string{"events.>"}, nil).Scope(config(t, `"sources":[`+sources+`]`), cluster)
		if (scope.Rules() != nil) != restricted {
			t.Errorf("with %s, the stream is restricted: %t", sources, !restricted)
		}
	}
}
