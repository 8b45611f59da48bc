package command

import (
	"strings"
	"testing"
)

// TestEveryKindHasAName discovers the kinds by decoding bodies of zero bytes, of which one short length is valid for each kind.
func TestEveryKindHasAName(t *testing.T) {
	known := 0
	for kind := Kind(1); kind < 255; kind++ {
		for n := range byte(12) {
			if _, err := Parse(append([]byte{byte(kind), n}, make([]byte, n)...)); err != nil {
				continue
			}
			known++
			if name := kind.String(); strings.HasPrefix(name, "command ") {
				t.Errorf("kind %d has no name", kind)
			}
			break
		}
	}
	if known != len(kindNames) {
		t.Errorf("the reader takes %d kinds, %d have names", known, len(kindNames))
	}
}
