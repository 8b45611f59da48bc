package testcluster

import (
	"strings"
	"testing"
)

func TestValuesShowNoPartOfASecret(t *testing.T) {
	long := strings.Repeat("k7-", 100)
	for _, c := range []struct{ name, known, payload, want string }{
		{"a secret that names a field", "password", `{"password":"k7-sesame"}`, `{"[REDACTED]":"[REDACTED]"}`},
		{"a long secret twice", long, long + " " + long, `"[REDACTED]"...`},
		{"a secret after a long field", "k7-k7-sesame", `{"jwt":"` + strings.Repeat("x", 187) + `","login":"k7-k7-sesame"}`, `{"jwt":"[REDACTED]","lo...`},
		{"a secret across the cut", "k7-k7-sesame", `{"jwt":"` + strings.Repeat("x", 180) + `","a":"k7-k7-sesame"}`, `{"jwt":"[REDACTED]","a":"[REDACTED]...`},
	} {
		var s secrets
		s.add("shop", c.known)
		if got := (wording{&s}).value([]byte(c.payload)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}
