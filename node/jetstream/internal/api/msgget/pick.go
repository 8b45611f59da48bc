package msgget

import (
	"weir/disk/msgstore"
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/stream"
	"weir/model/stream/query"
	"weir/model/subject"
)

var errUnreadable = jsapi.CodeStreamGeneralError.With("message cannot be read")

// One finds and reads the single message that r selects, and calls then with it or with the reason why there is none. The
// caller has passed a barrier of the stream. The search for a pattern may continue in later steps. If the stream moves to another
// server meanwhile, the request is forwarded and then is not called.
func (g *Get) One(s Stream, r *jsapi.MsgGetRequest, then func(stream.Meta, msgstore.Msg, *jsapi.Error)) {
	g.pick = pick{get: g, request: r, then: then}
	g.pick.begin(s)
}

// pick is the state of a call of One.
type pick struct {
	get      *Get
	request  *jsapi.MsgGetRequest
	searches bool // a pattern selects the message; otherwise seq does
	search   query.Search
	seq      uint64
	known    stream.Meta // of the message that is being read
	then     func(stream.Meta, msgstore.Msg, *jsapi.Error)
}

func (p *pick) fail(err *jsapi.Error) { p.then(stream.Meta{}, msgstore.Msg{}, err) }

// forwardOrFail ends a request whose message cannot be read on this server.
func (p *pick) forwardOrFail(err *jsapi.Error) {
	if !p.get.Source.ForwardIfMoved(p.get.Entry, p.request) {
		p.fail(err)
	}
}

// resume calls step with the present state of the stream.
func (p *pick) resume(step func(Stream)) {
	if s, err := p.get.Source.Stream(p.get.Entry); err != nil {
		p.forwardOrFail(err)
	} else {
		step(s)
	}
}

func (p *pick) begin(s Stream) {
	r := p.request
	p.seq = r.Seq
	if r.StartTime != nil && !p.get.guarded(func() { p.seq = s.SeqAtTime(int64(*r.StartTime)) }) {
		p.fail(Defect())
		return
	}
	switch pattern := r.NextFor + r.LastFor; { // a valid request has one of them at most
	case pattern == "":
	case p.get.Reader != nil && !p.get.Reader.Covers(pattern):
		// This comes before the search, so that the answer does not show whether there is such a message.
		p.fail(readrules.Error(p.get.Reader.Refusal(pattern)))
		return
	case !subject.Valid(pattern):
		p.fail(jsapi.CodeNoMessageFound.Err())
		return
	case r.NextFor != "":
		p.search, p.searches = *query.FirstOf(pattern, p.seq), true
	default:
		p.search, p.searches = *query.NewestOf(pattern), true
	}
	p.look(s)
}

// look does one step of the search.
func (p *pick) look(s Stream) {
	var known stream.Meta
	found, done, before := false, true, 0
	if !p.get.guarded(func() {
		if p.searches {
			before, done = p.search.Looked(), s.Search(&p.search, ScaledBudget(s, SearchBudget))
			p.seq = p.search.Result()
		}
		if done {
			known, found = s.Get(p.seq)
		}
	}) {
		p.fail(Defect())
		return
	}
	if p.searches {
		p.get.Node.Charge(p.get.Entry.Account, cost.Of(p.search.Looked()-before, cost.Visit))
	}
	switch {
	case done && found:
		p.read(known)
	case done:
		p.fail(jsapi.CodeNoMessageFound.Err())
	case !p.get.Node.Later(p.get.Entry.Account, p.get.RequestBytes, func() { p.resume(p.look) }):
		p.fail(jsapi.CodeInsufficientResources.Err())
	}
}

func (p *pick) read(known stream.Meta) {
	// A search has had its pattern checked. If a sequence or a time selects the message, its subject is known only now.
	if p.get.Reader != nil && !p.searches && !readrules.Permits(p.get.Reader, known.Subject) {
		p.fail(readrules.Error(p.get.Reader.RefusalOfStored(known.Subject)))
		return
	}
	if refusal := p.get.Source.Hidden(known.Subject); refusal != "" {
		p.fail(readrules.Error(refusal))
		return
	}
	p.known = known
	p.get.Node.Fetch(p.get.Entry.Group, known.Seq, p.get.onFetched)
}

func (p *pick) fetched(m *msgstore.Msg, err error) {
	switch {
	case err == nil && m != nil:
		p.then(p.known, *m, nil)
	case err == nil && p.get.again():
		// No new barrier is needed: the applied state only gets newer.
		p.resume(p.begin)
	default:
		p.forwardOrFail(errUnreadable)
	}
}
