package api

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// StreamStepDown answers STREAM.LEADER.STEPDOWN.
func (h *AdminHandler) StreamStepDown(body []byte) {
	body = slices.Clone(body) // the lookup may wait
	h.Call.Lookup(func(entry *meta.Stream) { h.stepDown(entry.Group, body) })
}

// ConsumerStepDown answers CONSUMER.LEADER.STEPDOWN. A consumer's leader is its stream's leader.
func (h *AdminHandler) ConsumerStepDown(body []byte) {
	body = slices.Clone(body)
	h.Call.LookupConsumer(func(entry *meta.Stream) { h.stepDown(entry.Group, body) })
}

// MetaStepDown answers META.LEADER.STEPDOWN.
func (h *AdminHandler) MetaStepDown(body []byte) { h.stepDown(meta.Group, body) }

// stepDown transfers leadership of the group. A single-replica group keeps its leader.
func (h *AdminHandler) stepDown(group ident.Group, body []byte) {
	var request jsapi.StepDownRequest
	if !h.Call.DecodeOptional(body, &request) {
		return
	}
	members := h.Cluster.Members(group)
	if len(members.Replicas) == 0 {
		h.Call.Succeed()
		return
	}
	to, err := h.successor(members, request.Placement)
	if err != nil {
		h.Call.Refuse(err)
		return
	}
	h.Cluster.StepDown(group, to, func(err *jsapi.Error) {
		if err != nil {
			h.Call.Refuse(err)
			return
		}
		h.Call.Succeed()
	})
}

// successor returns the name of the server that shall lead, "" when all are equally good.
func (h *AdminHandler) successor(members *jsapi.ClusterInfo, wish *jsapi.Placement) (string, *jsapi.Error) {
	if wish != nil && wish.Preferred != "" {
		if wish.Preferred == members.Leader {
			return "", jsapi.CodeClusterNoPeers.With(`preferred server "` + wish.Preferred + `" is already leader`)
		}
		known := slices.ContainsFunc(members.Replicas, func(p *jsapi.PeerInfo) bool { return p.Name == wish.Preferred })
		if !known {
			return "", jsapi.CodeClusterNoPeers.With(`preferred server "` + wish.Preferred + `" not known`)
		}
		return wish.Preferred, nil
	}
	var suited []string
	free := wish == nil || wish.Cluster == "" && len(wish.Tags) == 0
	for _, p := range members.Replicas {
		if p.Offline || !free && !h.suited(p.Name, wish) {
			continue
		}
		suited = append(suited, p.Name)
	}
	switch {
	case len(suited) == 0:
		return "", jsapi.CodeClusterNoPeers.With("no replacement peer connected")
	case free:
		return "", nil
	}
	return suited[h.Cluster.Random()%uint64(len(suited))], nil
}

// suited reports whether the server matches the requested placement.
func (h *AdminHandler) suited(name string, wish *jsapi.Placement) bool {
	server := h.Cluster.Catalog().ServerNamed(name)
	if server == nil || wish.Cluster != "" && wish.Cluster != server.Cluster {
		return false
	}
	for _, tag := range wish.Tags {
		if !server.HasTag(tag) {
			return false
		}
	}
	return true
}
