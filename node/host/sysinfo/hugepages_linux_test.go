package sysinfo

import "testing"

func TestAdviceLeavesTheOperatorsChoiceAlone(t *testing.T) {
	for _, c := range []struct {
		kernel, godebug string
		want            bool
	}{
		{"always [madvise] never\n", "", true},
		{"always [madvise] never\n", "disablethp=0", true},
		{"always [madvise] never\n", "gctrace=1,disablethp=1", false},
		{"[always] madvise never\n", "", false},
		{"always madvise [never]\n", "", false},
		{"", "", false},
	} {
		if got := hugeOnAdvice(c.kernel, c.godebug); got != c.want {
			t.Errorf("%q with GODEBUG=%s: %t", c.kernel, c.godebug, got)
		}
	}
}
