package digest

import "testing"

func TestEveryByteAndTheLengthCount(t *testing.T) {
	seen := map[uint64]string{}
	for length := range 20 {
		for changed := -1; changed < length; changed++ {
			text := make([]byte, length)
			if changed >= 0 {
				text[changed] = 1
			}
			hash := Text(text)
			if other, ok := seen[hash]; ok {
				t.Errorf("%q and %q collide", text, other)
			}
			if seen[hash] = string(text); Text(string(text)) != hash {
				t.Errorf("%q has another hash as a string", text)
			}
		}
	}
}
