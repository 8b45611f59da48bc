package config_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/node/config/syntax"
)

// TestDuplicateUsersAreThoseOfAPairwiseComparison checks which users are reported, how often and in which order.
func TestDuplicateUsersAreThoseOfAPairwiseComparison(t *testing.T) {
	random, reported := rand.New(rand.NewPCG(1, 2)), regexp.MustCompile(`Duplicate user "(\w+)"`)
	for range 200 {
		var accounts [][]string
		var want []string
		text := "accounts {\n"
		for a := range 3 {
			var users, entries, within []string
			for range 1 + random.IntN(3) {
				name := fmt.Sprint("u", random.IntN(8))
				if slices.Contains(users, name) {
					within = append(within, name)
				}
				users, entries = append(users, name), append(entries, fmt.Sprintf("{user: %s, password: p}", name))
			}
			for _, earlier := range accounts {
				for _, name := range users {
					if slices.Contains(earlier, name) {
						want = append(want, name)
					}
				}
			}
			want = append(want, within...) // the entries stand after the name of their account
			accounts = append(accounts, users)
			text += fmt.Sprintf("a%d { users: [%s] }\n", a, strings.Join(entries, ", "))
		}

		tree, err := syntax.Parse("", text+"}\n", syntax.Host{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, match := range reported.FindAllStringSubmatch(describe(tree), -1) {
			got = append(got, match[1])
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%s}\nreports %q, want %q", text, got, want)
		}
	}
}
