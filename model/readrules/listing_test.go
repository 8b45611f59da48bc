package readrules_test

import (
	"strings"
	"testing"

	"weir/model/readrules"
)

// client returns the rules of a client as the leader gets them.
func client(t *testing.T, allow string, grants ...readrules.Grant) *readrules.Subscriber {
	t.Helper()
	return received(t, readrules.NewSubscriber(strings.Fields(allow), nil, grants).OfClient([]string{"_INBOX_me.>"}).AppendTo(nil))[0]
}

func TestAnAllowListBindsInEachSpaceWithAnEntry(t *testing.T) {
	for _, c := range []struct {
		allow, stream, holds string
		// needs is the entry that the refusal names, or "" if the client may read the message.
		needs string
	}{
		{"rpc", orders, "orders.1", "orders.>"},
		{"rpc", far, "stock.socks.1", "stock.>"},
		{"orders.>", renamed, "copy.1", "copy.>"},
		{"orders.>", orders, "former.1", "former.>"},
		{"$KV.c.own.> $KV.b.>", merged, "$KV.c.other", "$KV.c.>"},
		{"$KV.b.own", far, "$KV.b.other", "$KV.b.>"},
		{"$KV.b.own", far, "$KV.b.own", ""},
		{"$KV.b.own", far, "$KV.c.other", ""},
		{"$KV.b.own", far, "stock.socks", ""},
		{"$KV.b.>", far, "$KV.b.other", ""},
		{"orders.>", orders, "orders.1", ""},
		{"stock.>", far, "stock.socks", ""},
		{"rpc", bucket, "$KV.b.colour", ""},
		{"rpc $KV.other.own", bucket, "$KV.b.colour", ""},
		{"*.*.rpc.>", bucket, "$KV.b.colour", ""},
		{"$KV.b.own", orders, "orders.1", ""},
		{"$SRV.> _R_.>", orders, "orders.1", ""},
		{"rpc", `"subjects":["_INBOX_me.kept.>"]`, "_INBOX_me.kept.1", ""},
	} {
		user, stream := client(t, c.allow), new(stored)
		stream.store(c.holds)
		survey := user.Scope(config(t, c.stream), latest).Survey()
		survey.Step(stream, 100)

		rules := survey.Listed()
		if readable := c.needs == ""; readrules.Permits(rules, c.holds) != readable || readrules.Lacks(user.ListedIn("S"), c.holds) == readable {
			t.Errorf("%+v: the leader or the client's server decides otherwise", c)
		} else if !readable && !strings.Contains(rules.RefusalOfStored(c.holds), `"`+c.needs+`"`) {
			t.Errorf("%+v: %s", c, rules.RefusalOfStored(c.holds))
		}
	}
}

func TestAGrantAddsToTheAllowListUnlessItIsForAWholeBucket(t *testing.T) {
	user := client(t, "rpc $KV.b.own", readrules.Grant{Stream: "S", Pattern: "orders.>"}, readrules.Grant{Stream: "S", Pattern: "$KV.b.>"})
	if readrules.Lacks(user.ListedIn("S"), "orders.1") {
		t.Error("the grant is ignored")
	}
	if !readrules.Lacks(user.ListedIn("T"), "orders.1") || !readrules.Lacks(user.ListedIn("S"), "$KV.b.other") {
		t.Error("a grant opens too much")
	}
}

func TestAClientGivesNoUnlistedMessageANewName(t *testing.T) {
	const intoBucket = `"subject_transform":{"src":">","dest":"$KV.mine.>"}`
	for members, want := range map[string]string{
		far:                       "",
		orders:                    "",
		farMoved:                  ">",
		renamed:                   "orders.>",
		far + "," + intoBucket:    ">",
		orders + "," + intoBucket: "orders.>",
		far + `,"republish":{"src":">","dest":"_INBOX_me.>"}`: ">",
		`"subjects":["events.a"],` + intoBucket:               "",
	} {
		user, stream := client(t, "events.>"), config(t, members)
		if needed, refusal := user.CheckListed(stream, nil, latest); needed != want || (refusal == "") != (want == "") {
			t.Errorf("{%s} needs %q: %s", members, needed, refusal)
		}
		if _, refusal := user.CheckListed(stream, stream, latest); refusal != "" {
			t.Errorf("{%s} cannot be declared again: %s", members, refusal)
		}
	}
}

func TestAnOriginElsewhereIsNotRenamedPastTheEntriesForABucket(t *testing.T) {
	const far = `"name":"FAR","external":{"api":"$JS.hub.API"}`
	for _, c := range []struct{ allow, source, needed string }{
		{"$KV.b.own.>", `"subject_transforms":[{"src":">","dest":"t.>"}]`, "$KV.b.>"},
		{"$KV.b.own.>", `"subject_transforms":[{"src":"*.>","dest":"t.$1.>"}]`, "$KV.b.>"},
		{"$KV.b.own.>", `"subject_transforms":[{"src":"*.b.>","dest":"t.$1.>"}]`, "$KV.b.>"},
		{"$KV.b.own.>", `"subject_transforms":[{"src":"*.orders.>","dest":"t.$1.>"}]`, ""},
		{"$KV.b.own.>", `"filter_subject":"*.>"`, ""},
		{"$KV.b.own.>", `"subject_transforms":[{"src":"$KV.b.own.>","dest":"t.>"}]`, ""},
		{"$KV.b.own.>", `"subject_transforms":[{"src":"orders.>","dest":"t.>"}]`, ""},
		{"$KV.b.own.>", `"filter_subject":">"`, ""},
		{"$KV.b.>", `"subject_transforms":[{"src":">","dest":"t.>"}]`, ""},
	} {
		stream := config(t, `"sources":[{`+far+","+c.source+`}]`)
		if needed, refusal := client(t, c.allow).CheckListed(stream, nil, latest); needed != c.needed {
			t.Errorf("%s with %s needs %q, want %q: %s", c.allow, c.source, needed, c.needed, refusal)
		}
	}
}

func TestARenamedOriginIsHeldToTheEntriesForEachBucket(t *testing.T) {
	stream := config(t, `"sources":[{"name":"FAR","external":{"api":"$JS.hub.API"},"subject_transforms":[{"src":"*.*.own.>","dest":"t.$1.$2.>"}]}]`)
	for allow, want := range map[string]string{
		"$KV.a.own.> $KV.b.own.>":   "",
		"$KV.a.own.> $KV.b.other.>": "$KV.b.own.>",
		"$KV.a.other.> $KV.b.own.>": "$KV.a.own.>",
	} {
		if needed, refusal := client(t, allow).CheckListed(stream, nil, latest); needed != want {
			t.Errorf("%s needs %q, want %q: %s", allow, needed, want, refusal)
		}
	}
}

func TestAFilteredCopyIsNotRepublishedPastTheEntriesForABucket(t *testing.T) {
	const republish = `,"republish":{"src":">","dest":"_INBOX_me.>"}`
	for input, want := range map[string]string{
		`"sources":[{"name":"FAR","external":{"api":"$JS.hub.API"},"filter_subject":"*.*.x"}]`: "$KV.b.x",
		`"subjects":["*.*.x"]`: "",
	} {
		if needed, refusal := client(t, "$KV.b.own.>").CheckListed(config(t, input+republish), nil, latest); needed != want {
			t.Errorf("%s needs %q, want %q: %s", input, needed, want, refusal)
		}
	}
}
