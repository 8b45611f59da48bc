package api

import (
	"fmt"
	"slices"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// server finds the server of that name or short id; "" is neither. Current members come before servers that a rescue gave up.
func (h *AdminHandler) server(name, id string) (ident.Server, bool) {
	catalog := h.Cluster.Catalog()
	servers := slices.Clone(catalog.Servers())
	for _, removed := range catalog.Removed() {
		if catalog.Lost(removed) {
			servers = append(servers, catalog.Server(removed))
		}
	}
	for _, s := range servers {
		if name != "" && s.Name == name || id != "" && s.ID.Short() == id {
			return s.ID, true
		}
	}
	return 0, false
}

// StreamPeerRemove answers STREAM.PEER.REMOVE and STREAM.PEER.EVACUATE. Both replace the named server, which keeps its replica until the
// new one has caught up.
func (h *AdminHandler) StreamPeerRemove(body []byte) {
	peer, ok := h.peer(body)
	if !ok {
		return
	}
	h.Call.Lookup(func(entry *meta.Stream) {
		server, known := h.server(peer, peer)
		if !known {
			h.Call.Refuse(jsapi.CodeClusterPeerNotMember.Err())
			return
		}
		take := h.Call.View(entry).MoveReplica(entry, server)
		h.Call.Propose(&take, func(r *effect.Effect) {
			if r.Err != nil {
				h.Call.Refuse(r.Err)
				return
			}
			h.Call.Succeed()
		})
	})
}

// peer reads the body of a request that names a server, by its name or its short id.
func (h *AdminHandler) peer(body []byte) (string, bool) {
	var request jsapi.PeerRequest
	switch {
	case !h.Call.DecodeRequired(body, &request):
		return "", false
	case request.Peer == "":
		h.Call.Refuse(jsapi.CodeBadRequest.Err())
		return "", false
	}
	return request.Peer, true
}

// ConsumerPeerRemove answers CONSUMER.PEER.REMOVE and CONSUMER.PEER.EVACUATE. A consumer lives on all servers of its stream, so there is
// never one to move it to.
func (h *AdminHandler) ConsumerPeerRemove(body []byte) {
	peer, ok := h.peer(body)
	if !ok {
		return
	}
	h.Call.LookupConsumer(func(entry *meta.Stream) {
		server, known := h.server(peer, peer)
		if known {
			_, known = entry.Member(server)
		}
		if !known {
			h.Call.Refuse(jsapi.CodeClusterPeerNotMember.Err())
			return
		}
		h.Call.Refuse(jsapi.CodePeerRemap.Err())
	})
}

func (h *AdminHandler) cancelMove(entry *meta.Stream) {
	cancel := meta.CancelMove(entry)
	h.Call.Propose(&cancel, func(r *effect.Effect) {
		if r.Err != nil {
			h.Call.Refuse(r.Err)
			return
		}
		h.Call.Updated(r.Group)
	})
}

// MetaRescue answers META.RESCUE, which continues the catalog or a stream without a majority that is lost.
func (h *AdminHandler) MetaRescue(body []byte) {
	var request jsapi.RescueRequest
	if !h.Call.DecodeRequired(body, &request) {
		return
	}
	group := meta.Group
	if h.Account, h.Stream = request.Account, request.Stream; h.Account != "" || h.Stream != "" {
		entry := h.accountStream()
		if entry == nil {
			return
		}
		group = entry.Group
	}
	h.Cluster.Rescue(group, h.Call.View(nil), request.QuorumNeeded, func(r *jsapi.RescueResponse) {
		if r.Error != nil {
			h.Call.Refuse(r.Error)
			return
		}
		h.Call.Rescued(group, r)
	})
}

// CancelMove answers STREAM.CANCEL_MOVE: the stream returns to the servers that it is leaving.
func (h *AdminHandler) CancelMove([]byte) {
	h.Call.Lookup(h.cancelMove)
}

// member reads the body of a request about a server of the cluster: by its short id or, without one, its name.
func (h *AdminHandler) member(body []byte) (ident.Server, bool) {
	var request jsapi.ServerRequest
	switch {
	case !h.Call.DecodeRequired(body, &request):
		return 0, false
	case request.Peer != "":
		request.Server = ""
	case request.Server == "":
		h.Call.Refuse(jsapi.CodeBadRequest.Err())
		return 0, false
	}
	server, known := h.server(request.Server, request.Peer)
	if !known {
		h.Call.Refuse(jsapi.CodeClusterServerNotMember.Err())
	}
	return server, known
}

// ServerRemove answers SERVER.REMOVE: it removes the server from the cluster.
func (h *AdminHandler) ServerRemove(body []byte) {
	server, ok := h.member(body)
	if !ok {
		return
	}
	remove := h.Call.View(nil).Remove(server)
	h.Call.Propose(&remove, func(r *effect.Effect) {
		if r.Err != nil {
			h.Call.Refuse(r.Err)
			return
		}
		h.Call.Succeed()
	})
}

// ServerEvacuate answers SERVER.EVACUATE: it replaces the named server in every stream for which a replacement exists. Like the reference
// server it does not wait for the moves; unlike it, it reports streams that cannot be moved.
func (h *AdminHandler) ServerEvacuate(body []byte) {
	server, ok := h.member(body)
	if !ok {
		return
	}
	open, kept := 1, 0
	var failed *jsapi.Error
	done := func() {
		if open--; open > 0 {
			return
		}
		if failed != nil {
			h.Call.Refuse(failed)
			return
		}
		if kept > 0 {
			refused := *jsapi.CodePeerRemap.Err()
			refused.Description += fmt.Sprintf(": no other server can take %d of its streams", kept)
			h.Call.Refuse(&refused)
			return
		}
		h.Call.Succeed()
	}
	for _, entry := range slices.Clone(h.Cluster.Catalog().All()) {
		if _, member := entry.Member(server); !member {
			continue
		}
		open++
		take := h.Call.View(entry).MoveReplica(entry, server)
		h.Cluster.Propose(meta.Group, &take, func(r *effect.Effect) {
			switch {
			case r.Err == nil, jsapi.CodeStreamNotFound.Is(r.Err), jsapi.CodeClusterPeerNotMember.Is(r.Err): // it is leaving, or has left
			case jsapi.CodePeerRemap.Is(r.Err):
				kept++
			default:
				failed = new(*r.Err) // after a success the operator would turn the server off
			}
			done()
		})
	}
	done()
}

// AccountPurge answers ACCOUNT.PURGE: the streams of the account are deleted.
func (h *AdminHandler) AccountPurge([]byte) {
	for _, entry := range h.Cluster.Catalog().Streams(h.Account) {
		del := meta.Delete(entry)
		h.Cluster.Propose(meta.Group, &del, func(*effect.Effect) {})
	}
	h.Call.Initiated()
}

// AccountStreamMove answers ACCOUNT.STREAM.MOVE: the stream leaves the server that is named.
func (h *AdminHandler) AccountStreamMove(body []byte) {
	var request jsapi.MoveRequest
	if !h.Call.Decode(body, &request) {
		return
	}
	entry := h.accountStream()
	if entry == nil {
		return
	}
	server, known := h.server(request.Server, "")
	switch {
	case request.Server == "":
		h.Call.Refuse(jsapi.CodeStreamGeneralError.With("a move has to name a server, or to be an update of the stream's placement"))
		return
	case !known:
		h.Call.Refuse(jsapi.CodeClusterServerNotMember.Err())
		return
	}
	take := h.Call.View(entry).MoveReplica(entry, server)
	h.Call.Propose(&take, func(r *effect.Effect) {
		if r.Err != nil {
			h.Call.Refuse(r.Err)
			return
		}
		h.Call.Updated(r.Group)
	})
}

// AccountStreamCancelMove answers ACCOUNT.STREAM.CANCEL_MOVE.
func (h *AdminHandler) AccountStreamCancelMove([]byte) {
	if entry := h.accountStream(); entry != nil {
		h.cancelMove(entry)
	}
}

// accountStream finds the stream of a request that names an account and a stream of it, or refuses.
func (h *AdminHandler) accountStream() *meta.Stream {
	entry := h.Cluster.Catalog().Stream(h.Account, h.Stream)
	if entry == nil {
		h.Call.Refuse(jsapi.CodeStreamNotFound.Err())
	}
	return entry
}
