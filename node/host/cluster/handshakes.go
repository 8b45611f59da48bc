package cluster

import (
	"errors"
	"net"
	"sync"
)

// handshakes are the connections that are accepted from other servers and not yet sessions, at most HandshakesMax. When there is no
// room for another one, the address that holds most of them gives up its oldest: a server says at once who it is, so that strangers
// who hold connections open keep out nobody but each other.
type handshakes struct {
	mu   sync.Mutex
	list []*handshake // the oldest first
}

var errCrowded = errors.New("too many pending handshakes; closing the oldest")

type handshake struct {
	sock    net.Conn
	address string // without port
	known   bool   // it has shown that it is of the cluster, and keeps its place
	evicted bool   // it had to make room for another one
}

// begin makes room for a connection. It returns nil, and the connection is to be closed, if all others are known to be of the cluster.
func (hs *handshakes) begin(sock net.Conn) *handshake {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	h := &handshake{sock: sock, address: hostOf(sock.RemoteAddr())}
	if len(hs.list) >= HandshakesMax && !hs.evict() {
		return nil
	}
	hs.list = append(hs.list, h)
	return h
}

// evict closes the oldest connection of the address that holds most, and reports whether there was one to close.
func (hs *handshakes) evict() bool {
	held, most := map[string]int{}, 0
	for _, h := range hs.list {
		if !h.known {
			held[h.address]++
			most = max(most, held[h.address])
		}
	}
	for _, h := range hs.list {
		if !h.known && held[h.address] == most {
			h.evicted = true
			_ = h.sock.Close() // who made the handshake sees it
			hs.remove(h)
			return true
		}
	}
	return false
}

// know notes that a connection is of the cluster.
func (hs *handshakes) know(h *handshake) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	h.known = true
}

// end notes that a handshake has ended, and reports whether that was to make room for another one.
func (hs *handshakes) end(h *handshake) (evicted bool) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.remove(h)
	return h.evicted
}

func (hs *handshakes) remove(h *handshake) {
	for i, other := range hs.list {
		if other == h {
			hs.list = append(hs.list[:i:i], hs.list[i+1:]...)
			return
		}
	}
}

func (hs *handshakes) len() int {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return len(hs.list)
}
