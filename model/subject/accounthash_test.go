package subject

import (
	"slices"
	"testing"
)

// The hashes were computed apart from this code: each of the first eight bytes of SHA-256, modulo 62, as a digit.
func TestAccountFunctionsBecomeHashes(t *testing.T) {
	a := Accounts{Own: "S-1", Import: "S-2"}
	for subject, want := range map[string]string{
		"a.{{account-hash()}}.{{wildcard(1)}}": "a.esFhDys3.{{wildcard(1)}}",
		"{{ Account-Hash-Import( ) }}.>":       "z3WIzPtj.>",
		"a.{{account-hash-leaf-remote()}}":     "a.{{account-hash-leaf-remote()}}",
		"a{{account-hash()}}":                  "a{{account-hash()}}",
	} {
		if got := a.Expand(subject); got != want {
			t.Errorf("%s becomes %s, want %s", subject, got, want)
		}
	}

	denied := a.ExpandDenied([]string{"{{account-hash()}}.{{account-hash-leaf-remote()}}"})
	if !slices.Equal(denied, []string{"esFhDys3.*"}) {
		t.Errorf("the deny list becomes %v", denied)
	}
}
