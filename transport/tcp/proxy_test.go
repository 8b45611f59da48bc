package tcp

import (
	"io"
	"strings"
	"testing"
)

func TestProxyHeaders(t *testing.T) {
	const v4, v6 = "\xc0\x00\x02\x07\x7f\x00\x00\x01\x03\xe8\x10\x7e", "\x20\x01\x0d\xb8\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x07"
	const none, wrong, absent = "invalid AddrPort", "error", "no header"
	longest := "PROXY UNKNOWN" + strings.Repeat(" ", proxyV1BytesMax-len("PROXY UNKNOWN\r\n"))
	for header, want := range map[string]string{
		"PROXY TCP4 192.0.2.7 10.0.0.1 1000 4222\r\n":                    "192.0.2.7:1000",
		"PROXY TCP6 ::ffff:192.0.2.7 ::1 1000 4222\r\n":                  "[::ffff:192.0.2.7]:1000",
		"PROXY TCP4 ::1 ::1 1000 4222\r\n":                               wrong,
		"PROXY TCP4 192.0.2.7 10.0.0.1 65536 4222\r\n":                   wrong,
		"PROXY TCP4 192.0.2.7\r\n":                                       wrong,
		"PROXY \r\n":                                                     wrong,
		longest + "\r\n":                                                 none,
		longest + " \r\n":                                                wrong,
		proxyV2Start + "\x21\x11\x00\x0c" + v4:                           "192.0.2.7:1000",
		proxyV2Start + "\x21\x11\x00\x0f" + v4 + "\x04\x00\x00":          "192.0.2.7:1000",
		proxyV2Start + "\x21\x21\x00\x24" + v6 + v6 + "\x03\xe8\x10\x7e": "[2001:db8::7]:1000",
		proxyV2Start + "\x20\x00\x00\x00":                                none,
		proxyV2Start + "\x20\x11\x00\x0c" + v4:                           none,
		proxyV2Start + "\x21\x12\x00\x0c" + v4:                           wrong,
		proxyV2Start + "\x21\x11\x00\x0b" + v4:                           wrong,
		proxyV2Start + "\x21\x11\xff\xff" + v4:                           wrong,
		proxyV2Start + "\x31\x11\x00\x0c" + v4:                           wrong,
		"PING\r\nPING\r\n":                                               absent,
		"\r\n\r\nPING\r\n":                                               absent,
	} {
		for begun := 1; begun <= peekBytes; begun++ {
			r := strings.NewReader(header[begun:] + "CONNECT")
			source, rest, err := readProxyHeader([]byte(header[:begun]), r)
			unread, _ := io.ReadAll(r)
			got, left := source.String(), string(rest)+string(unread)
			switch {
			case err != nil:
				got = wrong
			case left == header+"CONNECT":
				got = absent
			case left != "CONNECT":
				got = "followed by " + left
			}
			if got != want {
				t.Errorf("%q after %d bytes: %s (%v), want %s", header, begun, got, err, want)
			}
		}
	}
}
