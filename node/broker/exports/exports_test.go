package exports

import (
	"errors"
	"testing"
)

func TestCheck(t *testing.T) {
	open := Account{Name: "A", Exports: []Export{
		{Kind: Service, Subject: "help"}, {Subject: "news.>"}, {Kind: Service, Subject: "private", Accounts: []string{"B"}},
		{Kind: Service, Subject: "own.*.x", TokenPosition: 2},
	}}
	for _, c := range []struct {
		what string
		by   Import
		want error
	}{
		{"what is exported", Import{Kind: Service, Account: "A", Subject: "help"}, nil},
		{"another name", Import{Kind: Service, Account: "A", Subject: "help", To: "a.help"}, nil},
		{"a part", Import{Account: "A", Subject: "news.sport.*", To: "sport.$1"}, nil},
		{"the other kind", Import{Account: "A", Subject: "help"}, ErrNotExported},
		{"more than is exported", Import{Account: "A", Subject: ">"}, ErrNotExported},
		{"for others only", Import{Kind: Service, Account: "A", Subject: "private"}, ErrNotExported},
		{"for others, with their token", Import{Kind: Service, Account: "A", Subject: "private", Activated: true}, nil},
		{"the account's own", Import{Kind: Service, Account: "A", Subject: "own.C.x"}, nil},
		{"another account's own", Import{Kind: Service, Account: "A", Subject: "own.B.x"}, ErrNotExported},
		{"everybody's own", Import{Kind: Service, Account: "A", Subject: "own.*.x"}, ErrNotExported},
		{"no such account", Import{Account: "Z", Subject: "news.>"}, ErrNoAccount},
	} {
		problems := Check([]Account{open, {Name: "B"}, {Name: "C", Imports: []Import{c.by}}})
		switch {
		case c.want == nil && len(problems) > 0:
			t.Errorf("%s: %v", c.what, problems)
		case c.want != nil && (len(problems) != 1 || !errors.Is(problems[0].Err, c.want) || problems[0].Import != 0):
			t.Errorf("%s: %v, want %v", c.what, problems, c.want)
		}
	}
}

func TestImportsFormNoCycle(t *testing.T) {
	service := func(account, subject, to string) []Import {
		return []Import{{Kind: Service, Account: account, Subject: subject, To: to}}
	}
	all := []Export{{Kind: Service, Subject: ">"}, {Subject: ">"}}
	ring := []Account{
		{Name: "A", Exports: all, Imports: service("B", "x", "x")}, {Name: "B", Exports: all, Imports: service("C", "x", "x")},
		{Name: "C", Exports: all, Imports: service("A", "x", "x")},
	}
	if problems := Check(ring); len(problems) != 1 || !errors.Is(problems[0].Err, ErrCycle) {
		t.Errorf("three accounts that ask each other in a ring: %v", problems)
	}
	ring[2].Imports[0].Subject, ring[2].Imports[0].To = "y", "x"
	if problems := Check(ring); len(problems) != 0 {
		t.Errorf("a chain that ends in another subject: %v", problems)
	}
	streams := []Account{
		{Name: "A", Exports: all, Imports: []Import{{Account: "B", Subject: "x.>"}}},
		{Name: "B", Exports: all, Imports: []Import{{Account: "A", Subject: "x.a", To: "x.b"}}},
	}
	if problems := Check(streams); len(problems) != 1 || !errors.Is(problems[0].Err, ErrCycle) {
		t.Errorf("two accounts that listen to each other: %v", problems)
	}
}

func TestMappings(t *testing.T) {
	m, err := NewMappings([]Mapping{
		{"*.a", []Destination{{"pattern.$1", 100, ""}}},
		{"x.a", []Destination{{"literal", 100, ""}}},
		{"split", []Destination{{"one", 20, ""}, {"two", 30, ""}}},
		{"lost", []Destination{{"kept", 10, ""}, {"lost", 0, ""}}},
		{"near", []Destination{{"other", 100, ""}, {"own", 100, "C1"}}},
	}, "C1")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		subject string
		random  uint64
		want    string
		renamed bool
	}{
		{"y.a", 0, "pattern.y", true}, {"x.a", 0, "literal", true}, {"b", 0, "", false},
		{"split", 19, "one", true}, {"split", 20, "two", true}, {"split", 49, "two", true}, {"split", 50, "", false},
		{"lost", 9, "kept", true}, {"lost", 10, "", true}, {"near", 99, "own", true},
	} {
		got, renamed := m.Append(nil, []byte(c.subject), c.random)
		if string(got) != c.want || renamed != c.renamed {
			t.Errorf("%s with %d is %q, %t", c.subject, c.random, got, renamed)
		}
	}
	for _, wrong := range []Mapping{
		{"a..b", []Destination{{"x", 100, ""}}}, {"a", []Destination{{"x", 60, ""}, {"y", 50, ""}}}, {"a", []Destination{{"x", 10, ""}, {"x", 10, ""}}},
		{"a.*", []Destination{{"x.$2", 100, ""}}}, {"a", []Destination{{"", 100, ""}}}, {"a", []Destination{{"x", -1, ""}}},
	} {
		if _, err := NewMappings([]Mapping{wrong}, ""); err == nil {
			t.Errorf("%v is taken", wrong)
		}
	}
}
