package recording

import "testing"

func TestBytesOfAConnectionAreDescribedInWords(t *testing.T) {
	for data, want := range map[string]string{
		"PUB a 1\r\nx\r\n":               "PUB a 1",
		"PING\r":                         "PING",
		"MSG a 1 0\r\n\r\nMSG a 1 0\r\n": "MSG a 1 0 and 1 more message",
		"260":                            "3 bytes, beginning with “260”",
		"\n":                             "1 byte, beginning with a space or the end of a line",
		"\x00\x00wrong":                  "7 bytes of binary data",
	} {
		if got := line([]byte(data)); got != want {
			t.Errorf("%q is %q, want %q", data, got, want)
		}
	}
}

func TestControlCharactersInANameAreEscaped(t *testing.T) {
	all := newTexts()
	i := all.add("creates \"é\x00\xff\"")
	if got, want := all.list[i], `creates "é\x00\xff"`; got != want {
		t.Errorf("the text is %s, want %s", got, want)
	}
}
