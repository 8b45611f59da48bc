package canary

import (
	"slices"
	"testing"
)

func TestWholeCanariesAreFound(t *testing.T) {
	first, last := New(Workload, 0), New(Stuck, 1<<32-1)
	data := first + "\x00" + first[:Bytes-3] + last + first[:Bytes-1]

	var found []string
	for c := range In([]byte(data)) {
		found = append(found, string(c))
	}
	want := []string{first, first[:Bytes-3] + last[:3], last}
	if !slices.Equal(found, want) {
		t.Errorf("found %q, want %q", found, want)
	}
}
