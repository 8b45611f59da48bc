package exports

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/rights"
	"weir/model/subject"
	"weir/node/broker/subs"
)

// A header field or an ack may do only what its sender could also ask for by name; package rights says what that is. This file finds the
// stream that would act on a message, and looks for such a request within the sender's reach. It has three callers:
//
//   - The session of a user with permissions asks before it routes a message, for every account that service imports lead to. Later would
//     be too late for MQTT, whose messages can be routed when the client has gone.
//   - The first service import asks for its account as a whole. That covers users without permissions, and what streams and consumers send.
//   - A stream import, and the return path of a response, ask before they give a message to a stream of the importer.

const localAPI = "$JS.API."

// Unmet returns a need of a message that its sender does not meet, in the sender's account or behind its service imports, or nil.
func (s *Services) Unmet(account *subs.Table, claim subs.Claim) *rights.Need {
	search := needSearch{Claim: claim}
	return search.run(reach{services: s, account: account, sender: claim.Sender}, claim.To)
}

// UnmetByExporter is Unmet for a message that a stream import or a response gives to a stream of the importer, here or beyond a link.
func (s *Services) UnmetByExporter(importer, exporter *subs.Table, claim subs.Claim) *rights.Need {
	r := reach{services: s, via: []*subs.Table{exporter}, account: importer, sender: claim.Sender}
	stream := importer.Guard.Capturer(claim.To)
	for _, n := range rights.AppendNeeds(nil, claim.Shown, nil, claim.Header, nil) {
		if stream != nil && n.Concerns(stream) && !r.meets(&n, &target{name: stream.Name, subjects: stream.Subjects}) {
			return &n
		}
		if far := bucketOf(claim.To); stream == nil && importer.HasStreamBeyondLink(claim.To) && !r.meets(&n, &far) {
			return &n
		}
	}
	return nil
}

// unmetByImporter is Unmet for the account whose request is crossing an import.
func (s *Services) unmetByImporter(request *subs.Message) *rights.Need {
	searchedAlready := len(s.chain) > 1
	if searchedAlready || !rights.MayNeed(request.Subject, request.Reply, request.Header, request.Payload) {
		return nil
	}
	claim := subs.Claim{Reply: request.Reply, Header: request.Header, Payload: request.Payload}
	search := needSearch{Claim: claim, chain: slices.Clip(s.chain), crossings: s.crossings}
	return search.run(s.currentReach(request.Puller), request.Subject)
}

// pullsElsewhere reports whether an ack that may not cross the import also leads to a consumer from which its sender may pull.
func (v *service) pullsElsewhere(m *subs.Message) bool {
	need := v.owner.Unmet(v.importer, subs.Claim{Sender: m.Puller, Origin: string(m.Origin), To: m.To, Reply: m.Reply, Payload: m.Payload})
	return need == nil || need.MetElsewhere
}

var ackNext = []byte("+NXT")

// mayPullByAck reports whether the importer's present imports would let it send +NXT to a subject of the exporter.
func (v *service) mayPullByAck(to, reply []byte) bool {
	search := needSearch{Claim: subs.Claim{Reply: reply, Payload: ackNext}}
	return search.run(reach{services: v.owner, via: []*subs.Table{v.importer}, account: v.Routes}, to) == nil
}

// needSearch follows a message to the streams and consumers that would act on it.
type needSearch struct {
	subs.Claim
	// chain and crossings are as in Services.
	chain     []*service
	crossings int
	// An ack subject does not say where its consumer is. mayPullSomewhere is set if the sender may pull in one of the places to which the
	// ack leads. doubtful is an unmet need in a place that may have no such stream. local is one in the sender's own account, and
	// exported is one behind an import of that account.
	mayPullSomewhere          bool
	doubtful, local, exported *rights.Need
}

// run is routed for the start of a search.
func (q *needSearch) run(r reach, to []byte) *rights.Need {
	if unmet := q.routed(r, to); unmet != nil {
		return unmet
	}
	switch unmet := cmp.Or(q.local, q.exported); {
	case unmet != nil:
		unmet.MetElsewhere, unmet.Local = q.mayPullSomewhere, q.local != nil
		return unmet
	case q.mayPullSomewhere:
		return nil
	}
	return q.doubtful
}

// routed returns an unmet need of the message when it is routed to a subject in the account of r, or nil.
func (q *needSearch) routed(r reach, to []byte) *rights.Need {
	if unmet := q.imported(r, to); unmet != nil {
		return unmet
	}
	if own := r.account.Guard.DomainAPI(); own != "" && bytes.HasPrefix(to, []byte(own)) {
		call := jsapi.ParseCall(to)
		to = call.AppendLocal(nil)
		if unmet := q.imported(r, to); unmet != nil {
			return unmet
		}
	}

	s := r.services
	s.needs = rights.AppendNeeds(s.needs[:0], to, q.Reply, q.Header, q.Payload)
	for i := range s.needs {
		n := &s.needs[i]
		if n.Right == rights.Pull && !q.mayPull(&r, n) || n.Right != rights.Pull && !r.allows(n, to, &q.Claim) {
			return new(*n)
		}
	}
	return nil
}

// imported is routed for the accounts from which that of r imports the subject.
func (q *needSearch) imported(r reach, to []byte) *rights.Need {
	for _, v := range r.services.importsOf(r.account, to) {
		q.crossings++
		if q.crossings > CrossingsMax || slices.Contains(q.chain, v) {
			continue // as the message does in Services.enter
		}

		mayPullBefore := q.mayPullSomewhere
		switch unmet := q.behind(v, r, to); {
		case unmet == nil:
		case unmet.Right == rights.Pull && len(r.via) == 0:
			// The import stops this ack by itself, so the ack may still go to other places.
			q.exported, q.mayPullSomewhere = unmet, mayPullBefore
		default:
			return unmet
		}
	}
	return nil
}

// behind is routed for the account to which one import leads.
func (q *needSearch) behind(v *service, r reach, to []byte) *rights.Need {
	q.chain = append(q.chain, v)
	defer func() { q.chain = q.chain[:len(q.chain)-1] }()

	r.via, r.account = append(slices.Clip(r.via), r.account), v.Routes
	there := v.names.AppendThere(nil, to)
	for _, mapped := range append(v.Mappings.Destinations(there), there) {
		if unmet := q.routed(r, mapped); unmet != nil {
			return unmet
		}
	}
	return nil
}

// target is what this server knows of a stream that would act on a message.
type target struct {
	// name is "*", and subjects is empty, if they are unknown.
	name     string
	subjects []string
	// elsewhere is set if the stream is not in this server's catalog. api is then the prefix of its domain, if the message names that.
	elsewhere bool
	api       string
	// inCluster is set if the stream is elsewhere only because this server has no JetStream.
	inCluster bool
}

// allows reports whether the sender meets the need of a header field in each stream of the account that may capture the subject.
func (r *reach) allows(n *rights.Need, to []byte, claim *subs.Claim) bool {
	// No stream obeys the field in a delivery, which has it only if a server has stored it without knowing it.
	if n.Right == rights.Ack && (jsapi.IsAck(claim.Reply) || r.mayAck(n)) {
		return true
	}

	stream := r.account.Guard.Capturer(to)
	if stream != nil && n.Concerns(stream) && !r.meets(n, &target{name: stream.Name, subjects: stream.Subjects}) {
		return false
	}

	announced, leads := r.account.LeadsElsewhere(to, claim.Origin)
	inCluster := announced != subs.AnnouncedStream{}
	if !leads || !inCluster && subject.IsInbox(to) {
		return true
	}
	far := bucketOf(to)
	switch {
	case inCluster:
		far.name, far.subjects, far.inCluster = cmp.Or(announced.Name, far.name), r.account.AnnouncedSubjects(announced), true
		return r.meets(n, &far)
	case far.subjects != nil && stream == nil:
		return r.meets(n, &far)
	case string(n.Subject) == rights.Everything && stream == nil && !mayBeStored(claim) && r.account.CrossesLink(to):
		return r.mayEmptyAnyStream(n, &far)
	}

	// Nothing tells a stream from a subscriber here, nor which rights would cover all of that stream. So a user is held only to the
	// subjects that the message names. The server that has the stream checks the rights of the link or import.
	switch {
	case r.sender == nil, string(n.Subject) == rights.Everything:
		return true
	case n.Right == rights.Read:
		return r.sender.MaySubscribe(n.Subject)
	case n.Right == rights.Ack:
		return false
	}
	return r.permits(n.Subject) || r.meets(n, &far)
}

// mayBeStored reports whether a message may be one that a stream sends to its reader, with the header that it has stored. Refusing that
// would lose the message, or stop a mirror for good. On a leaf connection, the response to a get looks like any other publish.
func mayBeStored(claim *subs.Claim) bool { return claim.Origin != "" || jsapi.IsAck(claim.Reply) }

// mayEmptyAnyStream is meets for a rollup of a whole stream beyond a leaf connection. The link shows neither the stream's name nor which
// subjects belong to it, so the sender needs the right for all streams.
func (r *reach) mayEmptyAnyStream(n *rights.Need, far *target) bool {
	const purge = "STREAM.PURGE.*"
	if r.meets(n, far) {
		return true
	}
	if offered := r.account.CallsElsewhere(purge); len(offered) > 0 {
		n.API, _, _ = strings.Cut(offered[0], "STREAM.PURGE.")
		return false
	}
	return r.covers([]byte(localAPI + purge)) // the link hides the API, so the standard subject stands for the purge
}

// bucketOf returns the target for a subject of a stream elsewhere. Only the subjects of buckets show the name and extent of their stream.
func bucketOf(to []byte) target {
	t := target{name: "*", elsewhere: true}
	if call := jsapi.ParseCall(to); call.Kind == jsapi.CallBucket {
		t.api, to = string(call.Prefix), to[len(call.Prefix):]
	}
	kind, rest, _ := strings.Cut(string(to), ".")
	switch bucket, _, _ := strings.Cut(rest, "."); {
	case bucket == "":
	case kind == "$KV":
		t.name, t.subjects = "KV_"+bucket, []string{"$KV." + bucket + ".>"}
	case kind == "$O":
		t.name, t.subjects = "OBJ_"+bucket, []string{"$O." + bucket + ".C.>", "$O." + bucket + ".M.>"}
	}
	return t
}

// mayPull reports false if an exporting account has the stream that an ack names, and the sender may not pull from the consumer. It leaves
// the other cases to run, and notes what it has found.
func (q *needSearch) mayPull(r *reach, n *rights.Need) bool {
	ack, valid := jsapi.ParseAckReply(string(n.Subject))
	if !valid {
		return true
	}
	pull := "CONSUMER.MSG.NEXT." + ack.Stream + "." + ack.Consumer

	switch {
	case !r.account.Guard.TakesAck(ack):
	case r.mayCall(&target{}, pull):
		q.mayPullSomewhere = true
		return true
	case len(r.via) > 0:
		return false
	default:
		q.local = new(*n)
	}

	if _, leads := r.account.LeadsElsewhere(n.Subject, q.Origin); !leads {
		return true
	}
	if !subject.Valid(pull) {
		q.doubtful = new(*n)
		return true
	}

	usual := r.account.PullsElsewhere(pull)
	if len(usual) == 0 {
		// A link passes acks even if it hides the API. So the standard subject stands for a pull request that nothing shows.
		usual = []string{localAPI + pull}
	}
	covers := func(to string) bool { return r.covers([]byte(to)) }
	if slices.ContainsFunc(usual, covers) || r.mayPullUnderOwnPrefix(pull) {
		q.mayPullSomewhere = true
	} else {
		q.doubtful = new(*n)
		q.doubtful.API = strings.TrimSuffix(usual[0], pull)
	}
	return true
}

// mayPullUnderOwnPrefix reports whether the sender's permissions or imports name a pull request under a prefix that leads to another
// server. A hub with a domain offers its own API even to an account that imports the API of another one.
func (r *reach) mayPullUnderOwnPrefix(pull string) bool {
	var granted []string
	switch {
	case len(r.via) > 0:
		for _, v := range r.services.imports[r.via[len(r.via)-1]] {
			granted = append(granted, v.names.There())
		}
	case r.sender != nil:
		granted = r.sender.PublishPatterns()
	}

	return slices.ContainsFunc(granted, func(pattern string) bool {
		prefix := ownPrefix(pattern)
		if prefix == "" {
			return false
		}
		to := []byte(prefix + pull)
		_, leads := r.account.LeadsElsewhere(to, "")
		return leads && r.covers(to)
	})
}

// ownPrefix returns the prefix of the API that a pattern shows, as "acme.js.CONSUMER.>" and "acme.API.>" do, or "". A pattern such as
// "orders.>" shows none, or every right to publish would be a right to pull.
func ownPrefix(pattern string) string {
	if strings.HasPrefix(pattern, "$JS.") {
		return "" // acks, or the API of a domain that the other server has not offered
	}
	if before, _, found := strings.Cut(pattern, ".CONSUMER."); found {
		return before + "."
	}
	if before, _, found := strings.Cut(pattern, ".API."); found {
		return before + ".API."
	}
	return ""
}

// meets reports whether the sender has the right that a header field needs in a stream. It notes the stream in n, for the refusal.
func (r *reach) meets(n *rights.Need, t *target) bool {
	n.Stream, n.API = t.name, t.api
	switch {
	case n.Right == rights.Ack:
		return r.mayAck(n)
	case n.Right == rights.Read:
		return r.mayRead(t, n.Subject)
	case r.mayWrite(t, n.Subject):
		return true
	case n.Right == rights.Write:
		// An account that manages the stream may name any target, but the permissions of its users still hold.
		account := *r
		account.sender = nil
		return r.permits(n.Subject) && account.mayCall(t, "STREAM.PURGE."+t.name)
	}

	forbidden := func(pattern string) bool { return !r.mayWrite(t, []byte(pattern)) }
	writesAll := len(t.subjects) > 0 && !slices.ContainsFunc(t.subjects, forbidden)
	return writesAll || r.mayCall(t, "STREAM.PURGE."+t.name)
}

// mayAck reports whether the sender may acknowledge a delivery in its own account. It needs no import for that, because the stream of
// another account keeps the sender's inputs apart from its own. If the sender lacks only the right to the shorter form of the ack subject,
// mayAck puts that form into n, for the refusal.
func (r *reach) mayAck(n *rights.Need) bool {
	if r.sender == nil {
		return true
	}
	if !r.sender.MayAck(n.Subject) {
		return false
	}
	if bytes.Count(jsapi.AckPrefix(n.Subject), []byte(".")) == strings.Count("$JS.ACK.stream.consumer.", ".") {
		return true
	}

	own := r.account
	if len(r.via) > 0 {
		own = r.via[0]
	}
	ack, _ := jsapi.ParseAckReply(string(n.Subject))
	if own.Guard.TakesAck(ack) {
		return true // the sender could really acknowledge the delivery with this subject
	}

	// The longer form of an ack subject has a domain and an account hash where the shorter one has the stream and the consumer. So the
	// permission for "$JS.ACK.A.mine.>" also covers "$JS.ACK.A.mine.B.theirs...", which names another consumer. The stream A may be
	// beyond a link, so only the permissions can show that they mean the longer form, as "$JS.ACK.*.*.B.theirs.>" does.
	misread := ack
	misread.Stream, misread.Consumer = ack.Domain, ack.AccountHash
	if !r.sender.MayAck(jsapi.AppendAckReply(nil, &misread)) {
		return true
	}
	shorter := jsapi.AppendAckReply(nil, &ack)
	if !r.sender.MayAck(shorter) {
		n.Subject = shorter
		return false
	}
	return true
}

// mayWrite reports whether the sender may publish to a subject or pattern of a stream, directly or as a put through a domain.
func (r *reach) mayWrite(t *target, to []byte) bool {
	if !bytes.HasPrefix(to, []byte("$KV.")) {
		return r.covers(to)
	}
	if t.api != "" {
		return r.covers(append([]byte(t.api), to...))
	}
	own := r.account.Guard.DomainAPI()
	return r.covers(to) || own != "" && r.covers(append([]byte(own), to...))
}

// mayRead reports whether the user may subscribe to a subject of a stream, and the user's account has that subject or imports it somehow.
func (r *reach) mayRead(t *target, source []byte) bool {
	if r.sender != nil && !r.sender.MaySubscribe(source) {
		return false
	}
	account := *r
	account.sender = nil
	if account.mayWrite(t, source) || r.via[0].Imports(r.account, source) {
		return true
	}
	gets := []string{"STREAM.MSG.GET." + t.name, "DIRECT.GET." + t.name, "DIRECT.GET." + t.name + "." + string(source)}
	return slices.ContainsFunc(gets, func(get string) bool { return account.mayCall(t, get) })
}

// mayCall reports whether the sender may make a call of the API that serves a stream, under any of its prefixes.
func (r *reach) mayCall(t *target, call string) bool {
	covers := func(to string) bool { return r.covers([]byte(to)) }
	switch {
	case t.api != "":
		return covers(t.api + call)
	case t.elsewhere && !subject.Valid(call):
		return false
	case t.inCluster:
		return slices.ContainsFunc(r.account.CallsInCluster(call), covers)
	case t.elsewhere:
		// If the name is unknown, an offer for one stream may be for another than the target. So it takes all such offers.
		offered := r.account.CallsElsewhere(call)
		coversWhole := func(to string) bool { return strings.HasSuffix(to, call) && covers(to) }
		lacks := func(to string) bool { return !covers(to) }
		return slices.ContainsFunc(offered, coversWhole) || t.name == "*" && len(offered) > 0 && !slices.ContainsFunc(offered, lacks)
	}
	own := r.account.Guard.DomainAPI()
	return covers(localAPI+call) || own != "" && covers(own+call)
}
