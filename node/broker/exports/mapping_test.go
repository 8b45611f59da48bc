package exports

import (
	"bytes"
	"strings"
	"testing"
)

func TestOnlyRequestsAreMappedWithWildcards(t *testing.T) {
	for _, c := range []struct{ from, to, published, want string }{
		{from: "$JS.API.>", to: "$JS.hub.API.>", published: "$JS.API.CONSUMER.CREATE.S.c.s.>", want: "$JS.hub.API.CONSUMER.CREATE.S.c.s.>"},
		{from: "$JS.API.>", to: "imported.>", published: "$JS.API.CONSUMER.CREATE.S.c.*.a", want: "imported.CONSUMER.CREATE.S.c.*.a"},
		{from: "alias.>", to: "$JS.API.>", published: "alias.CONSUMER.CREATE.S.c.s.*", want: "$JS.API.CONSUMER.CREATE.S.c.s.*"},
		{from: "create.*", to: "$JS.API.CONSUMER.CREATE.S.c.s.$1", published: "create.*", want: "$JS.API.CONSUMER.CREATE.S.c.s.*"},
		{from: "create.*", to: "$JS.API.CONSUMER.CREATE.S.c.$1.a", published: "create.>"},
		{from: "orders.>", to: "shop.>", published: "orders.*"},
	} {
		m, err := NewMappings([]Mapping{{Subject: c.from, Destinations: []Destination{{Subject: c.to, Weight: 100}}}}, "")
		if err != nil {
			t.Fatal(err)
		}
		got, mapped := m.Append(nil, []byte(c.published), 0)
		if string(got) != c.want || mapped != (c.want != "") {
			t.Errorf("%+v: got %q, %t", c, got, mapped)
		}
		// Otherwise a reply subject with a wildcard could make a responder send a request.
		if isRequest := new(Services).AliasesRequest(nil, m, []byte(c.published)); isRequest != mapped {
			t.Errorf("%+v: AliasesRequest is %t", c, isRequest)
		}
	}
}

func TestAPatternHasASourceOnlyIfAMappingProducesAllOfIt(t *testing.T) {
	for _, c := range []struct{ from, to, diverted, pattern, want string }{
		{from: "in.*", to: "s.$1", pattern: "s.*", want: "in.*"},
		{from: "in.>", to: "s.>", diverted: "other.a", pattern: "s.>", want: "in.>"},
		{from: "in.*.*", to: "s.$2.$1", pattern: "s.*.a", want: "in.a.*"},
		{from: "in.*", to: "s.$1", pattern: "s.>"},
		{from: "in.*", to: "s.$1", diverted: "in.a", pattern: "s.*"},
		{from: "in.*", to: "s.$1.$1", pattern: "s.*.*"},
		{from: "in.*", to: "s.$1.{{left(1,1)}}", pattern: "s.*.*"},
		{from: "in.*", to: "s.{{partition(3,1)}}", pattern: "s.*"},
	} {
		list := []Mapping{{Subject: c.from, Destinations: []Destination{{Subject: c.to, Weight: 100}}}}
		if c.diverted != "" {
			list = append(list, Mapping{Subject: c.diverted, Destinations: []Destination{{Subject: "elsewhere", Weight: 100}}})
		}
		m, err := NewMappings(list, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := bytes.Join(m.sourcesOf([]byte(c.pattern)), []byte(" ")); string(got) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestAliasesAreTheSubjectsThatAMappingTakesIntoAPattern(t *testing.T) {
	for _, c := range []struct{ from, to, pattern, want string }{
		{from: "a", to: "b", pattern: ">", want: "a"},
		{from: "a.>", to: "b.>", pattern: "c.>"},
		{from: "a.>", to: "b.>", pattern: "*.x.*", want: "a.x.*"},
		{from: "a.*.*", to: "b.$2.$1", pattern: "b.x.>", want: "a.*.x"},
		{from: "a.*.*", to: "b.$2", pattern: "b.x", want: "a.*.x"},
		{from: "a.*", to: "b.$0", pattern: "b.a", want: "a.*"},
		{from: "a.*", to: "b.{{partition(3,1)}}.{{wildcard(1)}}", pattern: "b.0.>", want: "a.*"},
		{from: "a.*", to: "b.{{left(1,2)}}", pattern: "b.xy", want: "a.*"},
		{from: "a.*.*.>", to: "b.{{split(1,-)}}.$2.>", pattern: "b.x.y.z.w", want: "a.*.*.>"},
		{from: ">", to: "b.>", pattern: "b.x.>", want: "x.>"},
	} {
		mappings, err := NewMappings([]Mapping{{Subject: c.from, Destinations: []Destination{{Subject: c.to, Weight: 50}}}}, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(mappings.Aliases(c.pattern), " "); got != c.want {
			t.Errorf("with %s mapped to %s, %s has the aliases %q, want %q", c.from, c.to, c.pattern, got, c.want)
		}
	}
}
