package api

import (
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/subject"
	"weir/node/internal/limits"
	"weir/spec/ident"
)

// deletedMax bounds the deleted sequences that one info response lists.
const deletedMax = 1 << 20

// describe returns the full info of a stream. Create, update, info and list each show a part of it.
func (a *API) describe(entry *meta.Stream, s Stream) *jsapi.StreamInfo {
	return &jsapi.StreamInfo{
		Config:    *s.Config(),
		Created:   jsapi.Time(entry.Created),
		State:     s.State(),
		Domain:    a.config.Domain,
		Cluster:   a.members(entry.Group),
		Mirror:    a.backend.Mirror(entry.Group),
		Sources:   a.backend.Sources(entry.Group),
		TimeStamp: jsapi.Time(a.step.Wall),
	}
}

// described wraps describe for answers to clients and other servers, and returns an error if it fails.
func (a *API) described(entry *meta.Stream, s Stream) (info *jsapi.StreamInfo, err *jsapi.Error) {
	if !a.guarded([]byte("STREAM.INFO."+entry.Name), func() { info = a.describe(entry, s) }) {
		return nil, defect()
	}
	return info, nil
}

// alternates returns the stream and its mirrors, if it has any, in a cluster. With only one cluster there is no need to rank them for the
// client.
func (a *API) alternates(entry *meta.Stream) []jsapi.StreamAlternate {
	mirrors := a.backend.Catalog().Mirrors(entry.Account, entry.Name)
	if !a.clustered() || len(mirrors) == 0 {
		return nil
	}
	list := []jsapi.StreamAlternate{{Name: entry.Name, Domain: a.config.Domain, Cluster: a.config.Cluster}}
	for _, mirror := range mirrors {
		list = append(list, jsapi.StreamAlternate{Name: mirror.Name, Domain: a.config.Domain, Cluster: a.config.Cluster})
	}
	return list
}

// members describes the group of a stream to clients.
func (a *API) members(group ident.Group) *jsapi.ClusterInfo {
	if !a.clustered() {
		return &jsapi.ClusterInfo{Leader: a.config.ServerName}
	}
	return a.backend.Members(group)
}

// streamInfo answers STREAM.INFO.
func (c *call) streamInfo(body []byte) {
	var request jsapi.StreamInfoRequest
	if !c.decodeOptional(body, &request) {
		return
	}
	withStream := c.withStream
	if request.SubjectsFilter != "" {
		withStream = c.withReadable
	}
	withStream(func(entry *meta.Stream, s Stream) {
		var hidden []string
		if filters := []string{request.SubjectsFilter}; request.SubjectsFilter != "" {
			if hidden = c.hiddenIn(filters); !c.reader.CoversExcept(filters, hidden) {
				c.refuse(c.notCovered(filters...))
				return
			}
		}
		if subject.Valid(request.SubjectsFilter) {
			c.scan(&subjectsInfo{call: c, entry: entry, stream: s, request: &request, hidden: hidden})
			return
		}
		c.answer(func() (any, *jsapi.Error) { return c.streamInfoResponse(entry, s, &request), nil })
	})
}

func (c *call) streamInfoResponse(entry *meta.Stream, s Stream, request *jsapi.StreamInfoRequest) jsapi.StreamInfoResponse {
	response := jsapi.StreamInfoResponse{Response: c.response(), StreamInfo: c.api.describe(entry, s)}
	response.Config = response.Config.ForResponse()
	response.Alternates = c.api.alternates(entry)
	if request.DeletedDetails {
		response.State.Deleted = s.Deleted(deletedMax)
		if len(response.State.Deleted) < int(response.State.NumDeleted) {
			c.api.step.Reached(limits.DeletedDetails, c.account, c.stream)
		}
	}
	return response
}

// afterCatalogBarrier runs then once the catalog has all changes that preceded the request, or refuses the request.
func (c *call) afterCatalogBarrier(then func()) {
	c.backend.Barrier(meta.Group, c.account, c.bytes, func(err *jsapi.Error) {
		if err != nil {
			c.refuse(err)
			return
		}
		then()
	})
}

// selected returns the streams of the account that may hold the subject, all for an empty one, ascending by name. It may visit every
// stream, so it must be called in the account's turn.
func (c *call) selected(filter string) []*meta.Stream {
	streams := c.backend.Catalog().StreamsFor(c.account, filter)
	c.backend.Charge(c.account, cost.Of(len(streams), cost.Examine))
	return streams
}

// namesRequest and namesResponse extend STREAM.NAMES, so that `weir backup` learns whether this server encrypts its data. Only a client
// that asks gets the field, because some libraries refuse unknown fields.
type (
	namesRequest struct {
		jsapi.StreamsRequest
		AsksEncryption bool `json:"weir_encryption"`
	}
	namesResponse struct {
		jsapi.StreamNamesResponse
		Encrypted bool `json:"weir_encrypted,omitempty"`
	}
)

// streamNames answers STREAM.NAMES.
func (c *call) streamNames(body []byte) {
	var request namesRequest
	if !c.decodeOptional(body, &request) {
		return
	}
	c.afterCatalogBarrier(func() {
		c.answer(func() (any, *jsapi.Error) {
			streams := c.selected(request.Subject)
			response := jsapi.StreamNamesResponse{Response: c.response()}
			var lo, hi int
			response.Page, lo, hi = page(len(streams), request.Offset, jsapi.NamesPageMax)
			for _, entry := range streams[lo:hi] {
				response.Streams = append(response.Streams, entry.Name)
			}
			return namesResponse{StreamNamesResponse: response, Encrypted: request.AsksEncryption && c.api.config.Encrypted}, nil
		})
	})
}

// streamList answers STREAM.LIST. Streams that cannot be read here are listed as missing.
func (c *call) streamList(body []byte) {
	var request jsapi.StreamsRequest
	if !c.decodeOptional(body, &request) {
		return
	}
	list := func() {
		var streams []*meta.Stream
		if !c.api.guarded(c.subject, func() { streams = c.selected(request.Subject) }) {
			c.refuse(defect())
			return
		}
		response := jsapi.StreamListResponse{Response: c.response(), Streams: []*jsapi.StreamInfo{}}
		var lo, hi int
		response.Page, lo, hi = page(len(streams), request.Offset, jsapi.ListPageMax)
		c.gather(streams[lo:hi], &response)
	}
	c.afterCatalogBarrier(func() {
		if !c.api.lists.Enter(c.account, c.bytes, func() {
			c.listing = true
			c.inTurn(list)
		}) {
			c.overloaded()
		}
	})
}

// endList lets the next list of streams start. It does nothing for other requests.
func (c *call) endList() {
	if c.listing {
		c.listing = false
		c.api.lists.Leave(c.account)
	}
}

// gather asks the leader of each stream and answers when all have answered or time is over.
func (c *call) gather(streams []*meta.Stream, response *jsapi.StreamListResponse) {
	c.backend.Charge(c.account, cost.Of(len(streams), cost.Listed))
	infos := make([]*jsapi.StreamInfo, len(streams))
	waiting := len(streams) + 1
	finish := func() {
		waiting--
		if waiting > 0 {
			return
		}
		for i, info := range infos {
			if info == nil && c.backend.Catalog().ByGroup(streams[i].Group) != nil { // it was not deleted meanwhile
				response.Missing = append(response.Missing, streams[i].Name)
			}
		}
		l := listing{call: c, response: response, field: "streams", page: &response.Page, count: len(infos), item: func(i int) any {
			if infos[i] == nil {
				return nil
			}
			return infos[i]
		}}
		l.start()
	}
	for i, entry := range streams {
		c.info(entry, 0, listWaitNanos, func(info *jsapi.StreamInfo, err *jsapi.Error) {
			if err == nil {
				infos[i] = info // lists do not show versions
				if c.api.clustered() {
					info.Domain = ""
				} else {
					info.Cluster = nil
				}
			}
			finish()
		})
	}
	finish()
}
