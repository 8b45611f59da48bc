package exports

import (
	"bytes"
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/broker/subs"
)

// A consumer writes into its stream under its dead-letter subject, so an importer may name only a subject to which it can publish. Only the
// importer's server knows its imports and permissions, and only the stream's leader knows whether the consumer has that subject already.
// So this server marks the request, and the leader refuses a marked request that sets or changes the subject.
// A retry of dead letters writes under their original subjects, and is marked and refused in the same way.

// markDeadLetter returns the header of a request that is crossing the last import of the chain.
func (s *Services) markDeadLetter(request *subs.Message) []byte {
	api, written, decoded := writtenSubjects(request)
	if decoded && len(written) == 0 {
		return request.Header
	}

	owner := s.chain[len(s.chain)-1].Routes
	if onlyPassesOn(owner, request.Subject) {
		return request.Header // the next import decides
	}
	sender := s.senders(request.From)
	r := s.currentReach(sender)
	forbidden := func(to []byte) bool {
		isPut := bytes.HasPrefix(to, []byte("$KV.")) && string(api) != "$JS.API." // which can also go through the domain
		return !r.covers(to) && !(isPut && r.covers(slices.Concat(api, to)))
	}
	if sender != nil && decoded && !slices.ContainsFunc(written, forbidden) {
		return request.Header
	}
	return header.Set(request.Header, header.LimitedClient, "true")
}

// writtenSubjects returns the prefix of a request to the API, and the subjects under which it has a stream store dead letters or their
// retries. It leaves out those that the leader rejects as invalid. decoded is false if the subjects cannot be known.
func writtenSubjects(request *subs.Message) (api []byte, written [][]byte, decoded bool) {
	decoded = true
	if prefix, creates := apiPrefixOf(request.Subject, ".API.CONSUMER.", "CREATE.", "DURABLE.CREATE."); creates {
		var to []byte
		to, decoded = deadLetterSubject(request.Payload)
		api, written = prefix, append(written, to)
	}
	if prefix, deletes := apiPrefixOf(request.Subject, ".API.STREAM.", "MSG.DELETE."); deletes {
		api = prefix
		body, _ := jsapi.CheckRequestSize(request.Payload) // the API refuses a body that is too large
		for _, letter := range jsapi.ParseRetry(body) {
			written = append(written, letter.Subject)
		}
	}
	return api, slices.DeleteFunc(written, func(to []byte) bool { return !subject.ValidLiteral(to) }), decoded
}

// apiPrefixOf reports whether a subject is that of a request to one of some endpoints, and returns its prefix up to and including "API.".
func apiPrefixOf(to []byte, family string, verbs ...string) (prefix []byte, found bool) {
	if !jsapi.IsRequest(to) {
		return nil, false
	}
	before, call, _ := bytes.Cut(to, []byte(family))
	if !slices.ContainsFunc(verbs, func(verb string) bool { return bytes.HasPrefix(call, []byte(verb)) }) {
		return nil, false
	}
	return to[:len(before)+len(".API.")], true
}

// onlyPassesOn reports whether nothing in an account takes a subject, except for service imports.
func onlyPassesOn(account *subs.Table, to []byte) bool {
	takers := account.Match(to)
	return len(takers.Groups)+len(takers.Peers) == 0 && !slices.ContainsFunc(takers.Plain, func(sub *subs.Sub) bool {
		_, isImport := sub.Receiver.(*service)
		return !isImport
	})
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
