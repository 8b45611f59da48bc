package api

import (
	"fmt"

	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/node/event"
	"weir/node/internal/violations"
)

var auditSubject = []byte(advisory.SubjectAPIAudit)

// audit publishes the audit advisory for a request and its response.
func (c *call) audit(response []byte) {
	audit := advisory.APIAudit{
		Event: c.api.Advisories.Event(advisory.TypeAPIAudit), Server: c.api.config.ServerName, Subject: string(c.subject),
		Request: c.body, Response: string(response), Domain: c.api.config.Domain,
	}
	if c.client != nil {
		audit.Client = c.client()
	}
	c.backend.Reply(c.account, auditSubject, nil, jsapi.AppendJSON(nil, audit))
}

// describeClient returns what is known of the requester. A server of an earlier release forwards requests without a description.
func (c *call) describeClient() *advisory.ClientInfo {
	var client advisory.ClientInfo
	if c.client != nil {
		client = *c.client()
	}
	client.Account = c.account
	return &client
}

// logRemoval logs that the request has destroyed data of its stream. After a mistake, the operator needs that time to choose a restore point.
func (c *call) logRemoval(what string) {
	c.api.step.Log(event.Info, fmt.Sprintf("Stream '%s > %s' %s at the request of %s", c.account, c.stream, what,
		violations.Client(c.describeClient())))
}
