package unicode15

import (
	"hash/crc32"
	"strconv"
	"strings"
	"testing"
	"unicode"
)

func TestEveryCharacterIsConvertedAsByGo126(t *testing.T) {
	var all strings.Builder
	all.WriteString("\xff\xe2\x82")
	for r := range unicode.MaxRune + 1 {
		all.WriteRune(r)
	}

	for _, c := range []struct {
		name          string
		own, standard func(string) string
		checksum      uint32
	}{
		{name: "ToLower", own: ToLower, standard: strings.ToLower, checksum: 0xf08a4b3b},
		{name: "Quote", own: Quote, standard: strconv.Quote, checksum: 0xed3c54b5},
	} {
		got := c.own(all.String())
		if sum := crc32.ChecksumIEEE([]byte(got)); sum != c.checksum {
			t.Errorf("%s has the checksum %#x, want %#x", c.name, sum, c.checksum)
		}
		if unicode.Version == "15.0.0" && got != c.standard(all.String()) {
			t.Errorf("%s differs from the standard library", c.name)
		}
	}
}
