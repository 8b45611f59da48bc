package host

import (
	"net"
	"runtime"
	"sync"

	"weir/node/auth"
	"weir/spec/ident"
	"weir/transport/wire"
)

// authSlots is a semaphore for authentication work outside the engine, where one bcrypt hash can take 100 ms of CPU time. Client addresses are
// served round-robin, so password guessing mostly delays its own address.
type authSlots struct {
	mu      sync.Mutex
	free    int
	waiting map[string][]chan struct{} // by address, none of them empty
	turns   []string                   // the keys of waiting, the next one first
}

func newAuthSlots(atOnce int) *authSlots {
	return &authSlots{free: atOnce, waiting: map[string][]chan struct{}{}}
}

// authSlotsMax returns the number of concurrent authentications, which leaves CPUs for other work.
func authSlotsMax() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// lookupsMax bounds concurrent account lookups.
const lookupsMax = 32

// begin acquires a slot for a client address. The caller must call end.
func (js *authSlots) begin(address string) {
	js.mu.Lock()
	if js.free > 0 {
		js.free--
		js.mu.Unlock()
		return
	}
	turn := make(chan struct{})
	if len(js.waiting[address]) == 0 {
		js.turns = append(js.turns, address)
	}
	js.waiting[address] = append(js.waiting[address], turn)
	js.mu.Unlock()
	<-turn
}

// end releases a slot.
func (js *authSlots) end() {
	js.mu.Lock()
	defer js.mu.Unlock()
	if len(js.turns) == 0 {
		js.free++
		return
	}
	address := js.turns[0]
	js.turns = js.turns[1:]
	next := js.waiting[address][0]
	if rest := js.waiting[address][1:]; len(rest) > 0 {
		js.waiting[address] = rest
		js.turns = append(js.turns, address)
	} else {
		delete(js.waiting, address)
	}
	close(next)
}

// RejudgementsMax bounds how often reloads make one login start again.
const RejudgementsMax = 2

// authenticate authenticates a CONNECT outside the engine. It returns nil if that is cheap enough for the engine to do.
func (h *Host) authenticate(id ident.Conn, args []byte) *auth.Judgement {
	j := h.judge(id, args)
	// The engine discards a judgement that a reload has overtaken, and cannot wait for a callout itself.
	for i := 0; i < RejudgementsMax && j != nil; i++ {
		if current, _ := h.consider(id, args); !current.Outdates(j) {
			break
		}
		j = h.judge(id, args)
	}
	return j
}

// judge is one attempt of authenticate.
func (h *Host) judge(id ident.Conn, args []byte) *auth.Judgement {
	j, address := h.consider(id, args)
	if j == nil || !j.Costly() {
		return nil
	}
	h.lookUp(j, address)
	h.authSlots.begin(address)
	// While waiting, the client may have left, its account may have been resolved, or its password may have been cached.
	if j, _ = h.consider(id, args); j != nil {
		j.Decide()
	}
	h.authSlots.end() // a callout does not need the slot
	if j != nil {
		h.delegate(id, j, address)
	}
	return j
}

// lookUp resolves the client's account. A client that names unknown accounts does not delay other addresses.
func (h *Host) lookUp(j *auth.Judgement, address string) {
	if h.options.FindAccount == nil {
		return
	}
	if account := j.Account(); account != "" {
		h.lookups.begin(address)
		defer h.lookups.end()
		h.options.FindAccount(account)
	}
}

func (h *Host) consider(id ident.Conn, args []byte) (*auth.Judgement, string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.conns[id]
	if c == nil || h.ended {
		return nil, ""
	}
	address, _, err := net.SplitHostPort(c.Address().String())
	if err != nil {
		address = c.Address().String()
	}
	return h.node.Engine().Broker().Consider(id, args), address
}

// reauthenticate authenticates the connected clients against reloaded users. A second round covers clients that connected meanwhile, and the
// engine handles the few that remain.
func (h *Host) reauthenticate(users *auth.Authenticator) map[ident.Conn]*auth.Judgement {
	judged := map[ident.Conn]*auth.Judgement{}
	for range 2 {
		h.mu.Lock()
		added := h.node.Engine().Broker().Reconsider(users, judged)
		h.mu.Unlock()
		for _, id := range added {
			h.authSlots.begin("")
			judged[id].Decide()
			h.authSlots.end()
			h.delegate(id, judged[id], "")
		}
	}
	return judged
}

// isConnect reports whether op is a CONNECT.
func isConnect(op wire.Op) bool { return op.Kind == wire.KindConnect }
