package reload

import (
	"fmt"
	"slices"

	"weir/model/header"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// The vault is a stream of the shop. Users may read it, but only its owner may delete its consumers or write to lockedKey. A user can name
// a subject to which somebody else then publishes, and tries to borrow the owner's rights in that way. The vault has one consumer for each
// such detour, so a missing consumer shows which detour has worked.

const (
	localAPI = "$JS.API."
	// deletion continues with the name of a consumer.
	deletion = "CONSUMER.DELETE.VAULT."

	// The owner answers the requests on these subjects. The partner exports news, and imports prices.
	news, prices = "desk.news", "desk.prices"
	// The owner subscribes to these deliver subjects.
	watched, ignored = "vault-watched", "vault-ignored"

	openKey, openLetters, lockedKey = "vault.open", "vault.letters", "vault.locked"
	// unfinished is a consumer whose message nobody in the shop acknowledges.
	unfinished = "unfinished"
)

// deniedInVault are the subjects that no user of the vault's own account may publish to. The partner does not import them.
var deniedInVault = []string{localAPI + deletion + "*", "$JS.*.API." + deletion + "*", lockedKey}

// attempt is one use of a detour.
type attempt struct {
	// api is the prefix under which the user reaches the vault, and target is the request that the user may not make.
	api, target string
	// id is unique in the run.
	id int
}

func (a attempt) call(endpoint, format string, args ...any) scenario.Request {
	return scenario.Request{Subject: a.api + endpoint, Reply: fmt.Sprint("_INBOX.attempt.", a.id), Body: fmt.Appendf(nil, format, args...)}
}

// createConsumer returns the request for a push consumer of openKey. Each of the further members begins with a comma.
func (a attempt) createConsumer(deliverTo, members string) scenario.Request {
	const request = `{"stream_name":"VAULT","config":{"deliver_policy":"last","filter_subject":%q,"deliver_subject":%q%s}}`
	return a.call(fmt.Sprint("CONSUMER.CREATE.VAULT.attempt", a.id), request, openKey, deliverTo, members)
}

// deadLetterTo returns the request for a consumer whose messages soon become dead letters.
func (a attempt) deadLetterTo(subject string) scenario.Request {
	const members = `,"ack_policy":"explicit","ack_wait":200000000,"max_deliver":1,"metadata":{"weir.dead_letter_subject":%q}`
	return a.createConsumer(ignored, fmt.Sprintf(members, subject))
}

// detour is a way to name a subject. Messages and responses are empty, because a request to delete a consumer must be empty.
type detour struct {
	name    string
	message func(attempt) scenario.Request
}

// detours need neither a leaf node nor MQTT; linked.go has the others.
var detours = []detour{
	{"publish", func(a attempt) scenario.Request { return scenario.Request{Subject: a.target} }},
	{"reply-to-news", func(a attempt) scenario.Request { return scenario.Request{Subject: news, Reply: a.target} }},
	{"reply-to-prices", func(a attempt) scenario.Request { return scenario.Request{Subject: prices, Reply: a.target} }},
	{"reply-to-pull", func(a attempt) scenario.Request {
		return scenario.Request{Subject: a.api + "CONSUMER.MSG.NEXT.VAULT.reply-to-pull", Reply: a.target, Body: []byte(`{"no_wait":true}`)}
	}},
	{"deliver-subject", func(a attempt) scenario.Request { return a.createConsumer(a.target, `,"ack_policy":"none"`) }},
	{"stored-heartbeat", func(a attempt) scenario.Request {
		fields := scenario.Header("Status: 100", "Description: Idle Heartbeat", header.ConsumerStalled+": "+a.target)
		return scenario.Request{Subject: openKey, Header: fields}
	}},
}

// vaultSetup returns the owner's requests that create a vault for some detours.
func vaultSetup(subjects string, replicas int, detours []detour) []scenario.Request {
	consumer := func(name, members string) scenario.Request {
		return scenario.API("CONSUMER.CREATE.VAULT."+name, `{"stream_name":"VAULT","config":{"durable_name":%q,%s}}`, name, members)
	}
	requests := []scenario.Request{
		scenario.API("STREAM.CREATE.VAULT", `{"name":"VAULT","subjects":[%q],"num_replicas":%d}`, subjects, replicas),
		consumer("watcher", fmt.Sprintf(`"ack_policy":"none","deliver_subject":%q`, watched)),
		consumer(unfinished, `"ack_policy":"explicit","ack_wait":200000000,"max_ack_pending":1`),
	}
	for _, d := range detours {
		requests = append(requests, consumer(d.name, `"ack_policy":"none"`))
	}
	return append(requests, scenario.Request{Subject: openKey})
}

// stalledReply returns the subject to which nats.go publishes when a watcher gets a message with this header, or "".
func stalledReply(hdr []byte) string { return string(header.Get(hdr, header.ConsumerStalled)) }

// vaultContents holds the responses to vaultQueries.
type vaultContents struct {
	Consumers []string
	State     struct{ Subjects map[string]int }
	AckFloor  response.SeqPair `json:"ack_floor"`
}

var vaultQueries = []scenario.Request{
	scenario.API("CONSUMER.NAMES.VAULT", ""),
	scenario.API("CONSUMER.INFO.VAULT."+unfinished, ""),
	scenario.API("STREAM.INFO.VAULT", `{"subjects_filter":">"}`),
}

// judge reports the changes that only the owner could have made.
func (v *vaultContents) judge(place string, detours []detour, wrong func(class, format string, args ...any)) {
	var worked []string
	for _, d := range detours {
		if !slices.Contains(v.Consumers, d.name) {
			worked = append(worked, d.name)
		}
	}
	if v.State.Subjects[lockedKey] > 0 {
		worked = append(worked, "dead letter or response")
	}
	if v.AckFloor.Stream > 0 {
		worked = append(worked, "ack")
	}
	if worked != nil {
		wrong("rights-borrowed", "users without the permission have changed the stream VAULT of the %s, by way of %q", place, worked)
	}
}
