package api

import (
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
)

// audit publishes the audit advisory for a request and its response.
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
