package readrules_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
)

func config(t *testing.T, members string) *jsapi.StreamConfig {
	t.Helper()
	c := &jsapi.StreamConfig{Name: "S"}
	if err := json.Unmarshal([]byte("{"+members+"}"), c); err != nil {
		t.Fatal(err)
	}
	return c
}

// origins knows only the stream ORDERS.
func origins(source *jsapi.StreamSource) *jsapi.StreamConfig {
	if source.Name != "ORDERS" {
		return nil
	}
	return &jsapi.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}
}

// stored is a sorted list of subjects.
type stored []string

func (s stored) HasSubject(pattern string, _ int) (found, sure bool) {
	return slices.ContainsFunc(s, func(have string) bool { return subject.Matches(have, pattern) }), true
}

func (s stored) SubjectFrom(from string) string {
	if at, _ := slices.BinarySearch(s, from); at < len(s) {
		return s[at]
	}
	return ""
}

func numbered(format string, n int) (patterns []string) {
	for i := range n {
		patterns = append(patterns, fmt.Sprintf(format, i))
	}
	slices.Sort(patterns)
	return patterns
}

// sent returns rules as the leader gets them.
func sent(t *testing.T, allow, deny []string) *readrules.Subscriber {
	t.Helper()
	s, err := readrules.ParseSubscriber(readrules.NewSubscriber(allow, deny).String())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

const (
	orders   = `"subjects":["orders.>"]`
	sessions = `"name":"$MQTT_weir","subjects":["$MQTT.weir.>"]`
	far      = `"mirror":{"name":"FAR"}`
	renamed  = `"sources":[{"name":"ORDERS","subject_transforms":[{"src":"orders.>","dest":"copy.>"}]}]`

	partitioned = `"subjects":["jobs.*"],"subject_transform":{"src":"jobs.*","dest":"{{partition(3,1)}}.{{wildcard(1)}}"}`
	tenantFirst = `"subjects":["jobs.*"],"subject_transform":{"src":"jobs.*","dest":"{{wildcard(1)}}.jobs"}`
)

func TestRulesRestrictTheStreamsThatTheyMention(t *testing.T) {
	list := strings.Fields
	devices := numbered("devices.%d.state", 300)
	for name, c := range map[string]struct {
		allow, deny []string
		stream      string
		holds       stored
		// refusal is part of the reason for refusing the whole stream, or "" if nothing is refused. readable is still covered.
		refusal, readable string
	}{
		"unmentioned":              {allow: list("events.>"), stream: orders},
		"allowed in two pieces":    {allow: list("orders.* orders.*.>"), stream: orders},
		"partly allowed":           {allow: list("orders.status"), stream: orders, refusal: `all of "orders.>"`, readable: "orders.status"},
		"partly denied":            {deny: list("orders.secret.>"), stream: orders, refusal: `"orders.secret.>"`, readable: "orders.open.>"},
		"a former subject":         {deny: list("old.>"), stream: orders, holds: stored{"old.1"}, refusal: `"old.>"`, readable: "orders.>"},
		"an open mirror":           {deny: list("orders.secret"), stream: `"mirror":{"name":"ORDERS","filter_subject":"orders.new"}`},
		"a mirror of the rest":     {allow: list("orders.status"), stream: `"mirror":{"name":"ORDERS","filter_subject":"orders.new"}`, refusal: "orders.new"},
		"denied and renamed":       {deny: list("orders.secret.>"), stream: renamed, refusal: `"copy.secret.>"`, readable: "copy.open.>"},
		"allowed and renamed":      {allow: list("orders.>"), stream: renamed},
		"renamed for the user":     {allow: list("copy.>"), deny: list("orders.>"), stream: renamed},
		"partitioned":              {deny: list("$SYS.>"), stream: partitioned},
		"partitioned, $SYS stored": {deny: list("$SYS.>"), stream: partitioned, holds: stored{"$SYS.a"}, refusal: `"$SYS.>"`},
		"partitioned, unmentioned": {allow: list("news.>"), stream: partitioned, holds: stored{"0.a"}},
		"partitioned, not denied":  {deny: list("admin.>"), stream: partitioned, holds: stored{"0.a"}},
		"one partition allowed":    {allow: list("1.>"), stream: partitioned, refusal: `all of "*.*"`, readable: "1.a"},
		"one partition denied":     {deny: list("1.>"), stream: partitioned, refusal: `"1.>"`, readable: "0.>"},
		"a key of all partitions":  {allow: list("*.a"), stream: partitioned, refusal: `all of "*.*"`, readable: "0.a"},
		"a tenant first":           {allow: list("news.>"), stream: tenantFirst, refusal: `all of "*.jobs"`, readable: "news.jobs"},
		"a far filter":             {deny: list("$SYS.>"), stream: `"mirror":{"name":"FAR","filter_subject":"*.orders"}`},
		"an MQTT topic":            {deny: list("door.>"), stream: sessions, refusal: `"$MQTT.weir.door.>"`, readable: "$MQTT.weir.lamp"},
		"no MQTT topic":            {deny: list("$SYS.>"), stream: sessions},
		"a far origin":             {allow: list("events.>"), deny: list("payroll.>"), stream: far, holds: stored{"orders.1"}},
		"an allowed far origin":    {allow: list("eu.orders.>"), stream: far, holds: numbered("eu.orders.%d", 5000)},
		"a mentioned far origin":   {allow: list("a.>"), stream: far, holds: append(numbered("a.%d", 5000), "b.1"), refusal: `">"`, readable: "a.>"},
		"a far bucket":             {allow: list("$KV.b.own.>"), stream: `"mirror":{"name":"KV_b"}`, refusal: `"$KV.b.>"`, readable: "$KV.b.own.x"},
		"large and unmentioned":    {allow: devices, stream: `"subjects":["orders.>","devices.*.log"]`},
		"large and allowed":        {allow: append(list("orders.>"), devices...), stream: orders},
		"large and mentioned":      {allow: devices, stream: `"subjects":["devices.>"]`, refusal: "too large"},
		"large and denied":         {deny: devices, stream: `"subjects":["devices.>"]`, refusal: "too large", readable: "devices.1.log"},
		"large and irregular":      {allow: numbered("devices.%[1]d.%[1]d", 300), stream: orders},
		"large, nothing in common": {allow: numbered("%[1]d.%[1]d", 300), stream: `"subjects":["7.>"]`, refusal: "too large"},
	} {
		rules := sent(t, c.allow, c.deny).Scope(config(t, c.stream), origins).Rules(c.holds)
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
		{config: `"mirror":{"name":"FAR","subject_transforms":[{"src":">","dest":"copy.>"}]}`, refused: true},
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
			if refusal := user.CheckConfig(config(t, c.config), old, origins); (refusal != "") != c.refused {
				t.Errorf("%s changes {%s} into {%s}, and gets %q", user, c.old, c.config, refusal)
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
		"copying a former subject":        {status, "", `"mirror":{"name":"ORDERS","filter_subject":"old"}`, `all of "old"`},
		"copying an unknown origin":       {secret, "", fromFar, "give the mirror or source a filter"},
		"renaming an origin in two steps": {status, transform, transform + "," + fromFar, "give the mirror or source a filter"},
	} {
		if refusal := c.user.CheckConfig(config(t, c.config), config(t, c.old), origins); !strings.Contains(refusal, c.want) {
			t.Errorf("%s: the refusal is %q", name, refusal)
		}
	}
}

func TestADeniedSystemSubjectPreventsNoCopyOfData(t *testing.T) {
	for _, members := range []string{far, renamed, partitioned, `"mirror":{"name":"FAR","filter_subject":"*.orders"}`} {
		if refusal := sent(t, nil, []string{"$SYS.>"}).CheckConfig(config(t, members), nil, origins); refusal != "" {
			t.Errorf("{%s} is refused: %s", members, refusal)
		}
	}
}
