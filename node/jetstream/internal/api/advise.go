package api

import (
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/meta"
	"weir/spec/ident"
)

func (c *call) audit(response []byte) {
	audit := advisory.APIAudit{
		Event: c.api.Advisories.Event(advisory.TypeAPIAudit), Server: c.api.config.ServerName, Subject: c.subject,
		Request: c.body, Response: string(response), Domain: c.api.config.Domain,
	}
	if c.client != nil {
		audit.Client = c.client()
	}
	c.backend.Reply(c.account, advisory.SubjectAPIAudit, nil, jsapi.AppendJSON(nil, audit))
}

// StreamEnded publishes deletion advisories for the consumers of a deleted stream. In a cluster, the node that led the stream calls it; a
// standalone server publishes them when it answers the request.
func (a *API) StreamEnded(entry *meta.Stream, s Stream) {
	if !a.clustered() {
		return
	}
	for _, state := range s.Consumers() {
		a.Advisories.ConsumerDeleted(entry.Account, entry.Name, state.Name())
	}
}

// advising implements AdvisoryEnv.
type advising struct {
	*Backend
	api *API
}

func (w advising) Members(group ident.Group) *jsapi.ClusterInfo { return w.api.members(group) }

func (w advising) Consumers(group ident.Group) []*consumer.State {
	if s, ok := w.Stream(group); ok {
		return s.Consumers()
	}
	return nil
}
