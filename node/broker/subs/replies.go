package subs

import (
	"bytes"
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rights"
	"weir/model/subject"
	"weir/node/internal/violations"
)

// A responder publishes with its own permissions, on a subject that the requester has chosen. The queries in this file tell whether that
// response would be stored or executed, and keep another account from choosing such a subject.

// ServiceImport is the Forwarder of a service import.
type ServiceImport interface {
	// Target returns the table of the exporter, and the subject that a message on the subject to has there before any mapping.
	Target(to []byte) (*Table, []byte)
}

// LeadsIntoStream reports whether a client's message on a subject could reach a bucket, a stream or an imported service, even through a
// mapping.
func (t *Table) LeadsIntoStream(to []byte) bool {
	return t.storesOrServes(to) || t.MapsIntoStream(to, func([]byte) bool { return false })
}

// MapsIntoStream reports whether a mapping can take a client's message to a bucket, a stream or an imported service, on a subject that is
// not permitted.
func (t *Table) MapsIntoStream(to []byte, permitted func(mapped []byte) bool) bool {
	return slices.ContainsFunc(t.Guard.Destinations(to), func(mapped []byte) bool { return t.storesOrServes(mapped) && !permitted(mapped) })
}

// storesOrServes reports whether a bucket, a stream or an imported service takes the messages on a subject that is mapped already.
func (t *Table) storesOrServes(to []byte) bool {
	return InBucket(to) || t.Served(to) || t.Guard.Capturer(to) != nil
}

// InBucket reports whether a subject is that of a key or an object, with or without a domain. No client receives responses there.
func InBucket(to []byte) bool {
	if len(to) == 0 || to[0] != '$' {
		return false
	}
	return bytes.HasPrefix(to, []byte("$KV.")) || bytes.HasPrefix(to, []byte("$O.")) || jsapi.ParseCall(to).Kind == jsapi.CallBucket
}

// AdmitImportedReply is AdmitReply for a message of a stream import, which also loses a reply subject that its account may not name here.
func (t *Table) AdmitImportedReply(exporter *Table, reply []byte) []byte {
	reply = t.AdmitReply(reply)
	if t.MayBeNamedBy(exporter, reply) {
		return reply
	}
	t.Guard.Withheld(violations.ReplyIsStored, reply)
	return nil
}

// AdmitResponseTopic returns the header of a message from another account, without a response topic that AdmitImportedReply would remove.
func (t *Table) AdmitResponseTopic(way rights.Way, from *Table, hdr []byte) []byte {
	if response := header.Get(hdr, header.MQTTResponse); len(response) == 0 || t.AdmitImportedReply(from, response) != nil {
		return hdr
	}
	return way.WithoutAnswer(hdr, header.MQTTResponse)
}

// MayBeNamedBy reports whether the clients of an account may have a response published on a subject of this table. Those of another account
// have no permissions here. So the response must not lead into a stream, unless this account has set up a way back for it.
func (t *Table) MayBeNamedBy(requester *Table, reply []byte) bool {
	if len(reply) == 0 || subject.IsInbox(reply) || requester == t || jsapi.IsAck(reply) || jsapi.IsFlowControl(reply) {
		return true
	}

	leadsBack := func(to []byte) bool { return requester.Imports(t, to) || t.returnsByService(requester, to, reply) }
	if t.storesOrServes(reply) && !leadsBack(reply) {
		return false
	}
	return !t.MapsIntoStream(reply, leadsBack)
}

// returnsByService reports whether a service import takes a response on the subject to into the account of a requester who has named reply.
func (t *Table) returnsByService(requester *Table, to, reply []byte) bool {
	return slices.ContainsFunc(t.Internal(to), func(s *Sub) bool {
		service, isImport := s.Through.(ServiceImport)
		if !isImport {
			return false
		}
		// The requester's permissions have been checked for the subject that it has named, and not for another name.
		exporter, there := service.Target(to)
		return exporter == requester && (bytes.Equal(there, reply) || !requester.LeadsIntoStream(there))
	})
}
