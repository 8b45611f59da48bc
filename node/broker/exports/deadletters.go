package exports

import (
	"bytes"
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/spec/ident"
)

// A consumer writes into its stream under its dead-letter subject, so an importer may name only a subject to which it can publish. Only the
// importer's server knows its imports and permissions, and only the stream's leader knows whether the consumer has that subject already.
// So this server marks the request, and the leader refuses a marked request that sets or changes the subject.

// markDeadLetter returns the header of a request that is crossing the last import of the chain.
func (s *Services) markDeadLetter(request *subs.Message) []byte {
	api, creates := consumerAPI(request.Subject)
	if !creates {
		return request.Header
	}
	to, decoded := deadLetterSubject(request.Payload)
	if decoded && !subject.ValidLiteral(to) {
		return request.Header // there is none, or the leader rejects it as invalid
	}

	owner := s.chain[len(s.chain)-1].Routes
	permitted := decoded && s.canPublish(request.From, s.chain, owner, to)
	if bytes.HasPrefix(to, []byte("$KV.")) && string(api) != "$JS.API." {
		permitted = permitted || s.canPublish(request.From, s.chain, owner, slices.Concat(api, to)) // a put through the domain
	}
	if permitted {
		return request.Header
	}
	return header.Set(request.Header, header.LimitedClient, "true")
}

// consumerAPI reports whether a request on the subject creates or updates a consumer, and returns the subject's prefix up to "API.".
func consumerAPI(to []byte) (prefix []byte, creates bool) {
	if !jsapi.IsRequest(to) {
		return nil, false
	}
	before, call, _ := bytes.Cut(to, []byte(".API.CONSUMER."))
	if !bytes.HasPrefix(call, []byte("CREATE.")) && !bytes.HasPrefix(call, []byte("DURABLE.CREATE.")) {
		return nil, false
	}
	return to[:len(before)+len(".API.")], true
}

// deadLetterSubject decodes a request as the API does, so that the two cannot disagree.
func deadLetterSubject(body []byte) (to []byte, decoded bool) {
	body, tooLarge := jsapi.CheckRequestSize(body)
	var request jsapi.ConsumerCreateRequest
	if tooLarge != nil || jsapi.Decode(body, &request, false) != nil {
		return nil, false
	}
	return []byte(request.Config.DeadLetterSubject()), true
}

// canPublish reports whether the client at the start of the current chain can cause a message on a subject of an account. The message may
// pass through the accounts that have the imports in via.
func (s *Services) canPublish(client ident.Conn, via []*service, account *subs.Table, to []byte) bool {
	origin := s.chain[0].importer
	permitted := func(to []byte) bool { return s.permits(client, to) }
	if account == origin && permitted(to) {
		return true
	}
	// A stream import carries only what is published in the exporting account itself.
	isOwner := len(via) == len(s.chain)
	if isOwner && slices.ContainsFunc(account.ExportedAs(origin, to), permitted) {
		return true
	}

	for i, passed := range via {
		for _, v := range s.imports[passed.importer] {
			leadsThere := v.Routes == account && subject.Matches(to, v.names.There())
			if leadsThere && s.spend() && s.canPublish(client, via[:i], v.importer, v.names.AppendHere(nil, to)) {
				return true
			}
		}
	}
	return false
}

// spend counts a step of a search like a crossing of the current request, and reports whether that is within the bound.
func (s *Services) spend() bool {
	s.crossings++
	return s.crossings <= CrossingsMax
}
