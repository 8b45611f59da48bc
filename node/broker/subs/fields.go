package subs

import (
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/rights"
	"weir/node/internal/violations"
	"weir/spec/ident"
)

// A stream import and the response to a service import bring a message from another account, and a stream may capture it. The stream must
// obey only those header fields for which the sender has the right; see package rights. The message is not refused, because its publisher
// may have meant the fields for a stream of its own account, and need not know where the message goes.

// AdmitHeader returns the header with which a stream of the account captures a message of a stream import.
func (t *Table) AdmitHeader(exporter *Table, m *Message) []byte {
	if !rights.MayNeed(m.Subject, nil, m.Header, nil) {
		return m.Header
	}
	return t.admitNeeds(rights.StreamImport, exporter, m.From, Claim{To: m.To, Shown: m.Subject, Header: m.Header})
}

// admitHeaderToLink returns the header with which a message of a stream import crosses a leaf connection. The server beyond the link cannot
// tell that the message was imported, and would grant it all the rights of the link.
func (t *Table) admitHeaderToLink(exporter *Table, m *Message) []byte {
	switch {
	case !rights.MayNeed(m.Subject, nil, m.Header, nil):
		return m.Header
	case t.HasStreamBeyondLink(m.To):
		return t.AdmitHeader(exporter, m)
	}
	return exporter.ClaimInputs(m.Header)
}

// AdmitResponseHeader returns the header with which a response reaches a reply subject of the account. m is the response as it has
// arrived in the responder's account.
func (t *Table) AdmitResponseHeader(responder *Table, m *Message, reply, hdr []byte) []byte {
	if len(hdr) == 0 || !rights.MayNeed(reply, nil, hdr, nil) || !t.Captured(reply) && !t.HasStreamBeyondLink(reply) {
		return hdr
	}
	if m.Imported {
		return t.WithoutNeeds(reply, hdr) // that account only passes on the response of a third one, and must not lend it its rights
	}
	return t.admitNeeds(rights.Response, responder, m.From, Claim{To: reply, Shown: reply, Header: hdr})
}

// WithoutNeeds returns the header of a response that crosses a second import, without the fields that need a right.
func (t *Table) WithoutNeeds(to, hdr []byte) []byte {
	if !rights.MayNeed(to, nil, hdr, nil) {
		return hdr
	}
	stripped := rights.Response.WithoutNeeds(hdr)
	if len(stripped) < len(hdr) {
		t.Guard.Withheld(violations.FieldsExceedImport, to)
	}
	return stripped
}

// admitNeeds returns the header of a claim, without the fields that need a right if its sender in another account lacks one.
func (t *Table) admitNeeds(way rights.Way, account *Table, from ident.Conn, claim Claim) []byte {
	if t.Guard.UnmetByExporter(account, from, claim) == nil {
		return account.ClaimInputs(claim.Header)
	}
	t.Guard.Withheld(violations.FieldsExceedImport, claim.To)
	return way.WithoutNeeds(claim.Header)
}

// HasStreamBeyondLink reports whether a message is known to reach a stream or an imported service beyond a leaf connection. Only Weir
// servers announce those, but the subject of a bucket speaks for itself.
func (t *Table) HasStreamBeyondLink(to []byte) bool {
	return MayBeStored(to) && t.StoredBeyondLink(to, "") || InBucket(to) && t.CrossesLink(to)
}

// ClaimInputs returns the header with which a message of this account reaches a stream of another account. If the message names inputs,
// the result names this account as a service import would, because a stream keeps the inputs of each account apart.
func (t *Table) ClaimInputs(hdr []byte) []byte {
	if !rights.NamesInputs(hdr) {
		return hdr
	}
	return header.Set(hdr, header.RequestInfo, string(jsapi.AppendJSON(nil, &advisory.ClientInfo{Account: t.Guard.Account()})))
}
