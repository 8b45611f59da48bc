package tcp

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"
)

// A proxy names the client in a header before the client's first byte: version 1 or 2 of HAProxy's PROXY protocol.

const (
	proxyV1Start = "PROXY "
	proxyV2Start = "\r\n\r\n\x00\r\nQUIT\n"
	// proxyV1BytesMax bounds the line of version 1, as the protocol does.
	proxyV1BytesMax = 107
	// proxyTimeout bounds the wait for the start of a header, and again for its rest.
	proxyTimeout = 5 * time.Second
)

// ProxyError is a header of the PROXY protocol that is malformed or incomplete.
type ProxyError struct{ Reason error }

// Error implements error.
func (e *ProxyError) Error() string {
	return "Error reading PROXY protocol header: " + e.Reason.Error()
}

// ExpectProxy makes Serve take the remote address from a header of the PROXY protocol, if the connection begins with one. It must be called
// before Serve. Handler.Secured is then called even without TLS, once the address is known.
func (c *Conn) ExpectProxy() { c.proxied = true }

// skipProxyHeader consumes the header that begun may be the start of. It returns the bytes read that belong to the client.
func (c *Conn) skipProxyHeader(begun []byte) (rest []byte, err error) {
	if err := c.sock.SetReadDeadline(time.Now().Add(proxyTimeout)); err != nil {
		return nil, err
	}
	source, rest, err := readProxyHeader(begun, c.sock)
	if err != nil {
		return nil, &ProxyError{err}
	}
	if source.IsValid() {
		var address net.Addr = net.TCPAddrFromAddrPort(source)
		c.address.Store(&address)
	}
	return rest, c.sock.SetReadDeadline(time.Time{})
}

// readProxyHeader reads a header of which begun, at most peekBytes, has been read already. It reads nothing beyond the header. The source is
// invalid if the header names none, or if there is no header; then rest holds what was read.
func readProxyHeader(begun []byte, r io.Reader) (source netip.AddrPort, rest []byte, err error) {
	for one := make([]byte, 1); ; begun = append(begun, one[0]) {
		switch {
		case bytes.HasPrefix(begun, []byte(proxyV1Start)):
			line, err := ReadThrough(io.MultiReader(bytes.NewReader(begun), r), "\r\n", proxyV1BytesMax)
			if err != nil {
				return source, nil, err
			}
			source, err = parseProxyV1(string(line))
			return source, nil, err
		case string(begun) == proxyV2Start:
			source, err = readProxyV2(r)
			return source, nil, err
		case !strings.HasPrefix(proxyV1Start, string(begun)) && !strings.HasPrefix(proxyV2Start, string(begun)):
			return source, begun, nil
		}
		if _, err := io.ReadFull(r, one); err != nil {
			return source, nil, err
		}
	}
}

// parseProxyV1 parses "PROXY TCP4 SOURCE DESTINATION SOURCEPORT DESTINATIONPORT".
func parseProxyV1(line string) (netip.AddrPort, error) {
	fields := strings.Fields(line)
	if len(fields) > 1 && fields[1] == "UNKNOWN" {
		return netip.AddrPort{}, nil
	}
	if len(fields) != 6 || fields[1] != "TCP4" && fields[1] != "TCP6" {
		return netip.AddrPort{}, fmt.Errorf("%q is no header for TCP4 or TCP6", line)
	}
	source, sourceErr := netip.ParseAddrPort(net.JoinHostPort(fields[2], fields[4]))
	target, targetErr := netip.ParseAddrPort(net.JoinHostPort(fields[3], fields[5]))
	v4 := fields[1] == "TCP4"
	if sourceErr != nil || targetErr != nil || source.Addr().Is4() != v4 || target.Addr().Is4() != v4 || source.Addr().Zone() != "" {
		return netip.AddrPort{}, fmt.Errorf("%q has an invalid address", line)
	}
	return source, nil
}

// The bytes of version 2 that hold version and command, and address family and transport.
const (
	proxyV2Local   = 0x20
	proxyV2Proxy   = 0x21
	proxyV2Unknown = 0x00
	proxyV2Stream  = 0x01
	proxyV2TCP4    = 0x11
	proxyV2TCP6    = 0x21
)

// readProxyV2 reads what follows the signature of version 2. Extensions after the addresses are skipped.
func readProxyV2(r io.Reader) (netip.AddrPort, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return netip.AddrPort{}, err
	}
	command, family, length := head[0], head[1], int(binary.BigEndian.Uint16(head[2:]))
	addressBytes := 0
	switch {
	case command == proxyV2Local: // a health check of the proxy itself
	case command != proxyV2Proxy:
		return netip.AddrPort{}, fmt.Errorf("unknown version or command %#x", command)
	case family == proxyV2TCP4:
		addressBytes = net.IPv4len
	case family == proxyV2TCP6:
		addressBytes = net.IPv6len
	case family != proxyV2Unknown && family != proxyV2Stream:
		return netip.AddrPort{}, fmt.Errorf("family and transport %#x are not TCP", family)
	}
	var addresses []byte // source, destination, and their ports
	if addressBytes > 0 {
		addresses = make([]byte, 2*addressBytes+4)
	}
	if length < len(addresses) {
		return netip.AddrPort{}, errors.New("the header is too short for its addresses")
	}
	if _, err := io.ReadFull(r, addresses); err != nil {
		return netip.AddrPort{}, err
	}
	if _, err := io.CopyN(io.Discard, r, int64(length-len(addresses))); err != nil || addressBytes == 0 {
		return netip.AddrPort{}, err
	}
	ip, _ := netip.AddrFromSlice(addresses[:addressBytes]) // the length is that of a family
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(addresses[2*addressBytes:])), nil
}
