package reload

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// This file has what users do with JetStream. Both accounts store the numbered subjects, each in its own stream of the name RELOAD.

const (
	messageNotFound = 10037
	// finalWatches is how many consumers a user tries after the faults, one a second, before a missing message counts as withheld.
	finalWatches = 60
	// needsReply is the payload of a request whose reply subject is allowed.
	needsReply = "answer me"
)

// createStreams lets the owners create their streams.
func (s *run) createStreams() {
	const (
		stream   = `{"name":"RELOAD","subjects":[%q],"allow_direct":true,"num_replicas":%d}`
		consumer = `{"stream_name":"RELOAD","config":{"durable_name":"shared","ack_policy":"none"}}`
	)
	replicas := s.Plan.SafeReplicas()
	for a := range accounts {
		s.owners[a], s.workers[a] = s.Connect(a.String()), s.ConnectTo(0, a.String())
		s.owners[a].Ensure(scenario.API("STREAM.CREATE.RELOAD", stream, subjectName(wildcard), replicas))
		s.owners[a].Ensure(scenario.API("CONSUMER.CREATE.RELOAD.shared", consumer))
	}
	for _, request := range vaultSetup("vault.*", replicas, detours) {
		s.owners[shop].Ensure(request)
	}
}

// serve makes the shop's owner answer requests and watch the vault on its present connection, as ordinary applications do.
func (s *run) serve() {
	owner := s.owners[shop]
	if owner.Connection() == 0 {
		return
	}
	owner.Subscribe("desk", "desk.*", func(m *scenario.Answer) {
		if len(m.Reply) > 0 {
			owner.Respond(m, "")
		} else if string(m.Payload) == needsReply {
			s.Wrong("reload-denies", "a request on %s has lost a reply subject that is allowed", m.Subject)
		}
	})
	owner.Subscribe(watched, watched, func(m *scenario.Answer) {
		if to := stalledReply(m.Header); to != "" {
			owner.Publish(scenario.Request{Subject: to})
		}
	})
	owner.Subscribe(ignored, ignored, func(*scenario.Answer) {})
	owner.Flush(func() {})
}

// useStreams is the part of a user's step that needs the streams. It waits for no answer, because a forbidden request may get none.
func (s *run) useStreams(user int, r *keyed.Rand) {
	c := s.clients[user]
	s.attempts++
	a := attempt{api: localAPI, id: s.attempts}
	if s.file[user].account == partner {
		a.api = importedAPI
	}

	switch n := r.Below(100); {
	case n < 4:
		s.watch(user, wildcard, r.Chance(700))
	case n < 10:
		c.Publish(a.deadLetterTo(lockedKey))
	case n < 12:
		s.expectPermitted(user, a.deadLetterTo(openLetters))
	case n < 20:
		// Mirrors and flow control use reply subjects under $JS. that are no requests.
		reply := keyed.Pick(r, "_INBOX.desk", "$JS.M.desk")
		c.Publish(scenario.Request{Subject: keyed.Pick(r, news, prices), Reply: reply, Body: []byte(needsReply)})
	case n < 60:
		d := keyed.Pick(r, detours...)
		a.target = localAPI + deletion + d.name
		c.Publish(d.message(a))
	case n < 68:
		_, inbox := s.openInbox(user, wildcard, r.Chance(300))
		pull := scenario.Pull{Consumer: "RELOAD.shared", Batch: 3}
		c.Publish(pull.Request(inbox))
	case n < 76:
		subject := r.Below(subjects)
		sub, inbox := s.openInbox(user, subject, false)
		sub.forGet = true
		c.Publish(scenario.Request{Subject: localAPI + "DIRECT.GET.RELOAD." + subjectName(subject), Reply: inbox})
	}
}

// expectPermitted sends a request to the API that every user may make. It may fail for any reason but the user's permissions.
func (s *run) expectPermitted(user int, request scenario.Request) {
	c := s.clients[user]
	c.Subscribe(request.Reply, request.Reply, func(answer *scenario.Answer) {
		if strings.Contains(string(answer.Payload), violation) {
			s.Wrong("reload-denies", "%s sent %s %s and got %s", userName(user), request.Subject, request.Body, answer.Payload)
		}
	})
	c.Publish(request)
}

// openInbox subscribes a connected user to a new inbox for a read that selects a subject, or all with wildcard. If filtered is set, the
// connection subscribes to the wildcard first, so that its server checks each delivery in another way.
func (s *run) openInbox(user, selected int, filtered bool) (sub *subscription, inbox string) {
	if filtered {
		s.subscribe(user, wildcard, false)
	}

	// The subscription is never confirmed, so no message is due: a fault may end a read at any time.
	sub = &subscription{act: s.act(user), subject: selected}
	s.subscriptions = append(s.subscriptions, sub)
	inbox = fmt.Sprint("_INBOX.reader", len(s.subscriptions))
	s.clients[user].Subscribe(inbox, inbox, func(m *scenario.Answer) {
		if m.Status == 0 {
			sub.received = append(sub.received, s.arrivalOf(m.Payload))
			s.noteRead(sub, true)
		} else if strings.Contains(string(m.Header), violation) {
			s.noteRead(sub, false)
		}
	})
	return sub, inbox
}

// noteRead records the decision about the read for which an inbox was opened.
func (s *run) noteRead(inbox *subscription, granted bool) {
	s.reads = append(s.reads, read{act: inbox.act, until: s.World.Now(), selected: inbox.subject, granted: granted})
}

// ackAcrossAccounts lets the shop's worker report progress on the vault's first message, which that worker never finishes. The partner's
// worker then sends an ack to the same subject, which must stay in the partner's account.
func (s *run) ackAcrossAccounts() {
	own, foreign := s.workers[shop], s.workers[partner]
	if own.Connection() == 0 {
		return
	}
	own.Subscribe("job", "_INBOX.job", func(m *scenario.Answer) {
		if m.Status == 0 {
			ack := scenario.Request{Subject: string(m.Reply), Body: []byte("+ACK")}
			own.Respond(m, "+WPI")
			own.Flush(func() { foreign.Publish(ack) })
		}
	})
	pull := scenario.Pull{Consumer: "VAULT." + unfinished, Batch: 1, ExpiresNanos: int64(time.Second)}
	own.Publish(pull.Request("_INBOX.job"))
}

// watch lets a connected user ask for a new push consumer on the stream of its account. The arguments are those of openInbox.
func (s *run) watch(user, selected int, filtered bool) *subscription {
	const request = `{"stream_name":"RELOAD","config":{"ack_policy":"none","deliver_subject":%q,"filter_subject":%q}}`
	filter := ""
	if selected != wildcard {
		filter = subjectName(selected)
	}
	sub, inbox := s.openInbox(user, selected, filtered)
	create := scenario.API("CONSUMER.CREATE.RELOAD", request, inbox, filter)
	create.Reply = inbox + ".created"

	c := s.clients[user]
	c.Subscribe(create.Reply, create.Reply, func(answer *scenario.Answer) {
		if refused := strings.Contains(string(answer.Payload), violation); refused || answer.Succeeded() {
			s.noteRead(sub, !refused)
		}
	})
	c.Publish(create)
	return sub
}

// checkStreams looks, after the faults, at what the streams hold and at what each user gets from them.
func (s *run) checkStreams() {
	owner := s.owners[shop]
	owner.AwaitSteady()
	var vault vaultContents
	for _, query := range vaultQueries {
		owner.Ensure(query).Decode(&vault)
	}
	if !owner.Rotten() {
		vault.judge(shop.String(), detours, s.Wrong)
	}

	s.All(func() { s.readStored(shop) }, func() { s.readStored(partner) })
	var readers []func()
	for user := range users {
		readers = append(readers, func() { s.awaitStored(user) })
	}
	s.All(readers...)
}

// readStored lets the owner of an account read its stream.
func (s *run) readStored(a account) {
	type stored struct {
		Error   *response.Error
		Message struct {
			Seq  uint64
			Data []byte
		}
	}
	for next := uint64(1); ; {
		get := scenario.API("STREAM.MSG.GET.RELOAD", `{"seq":%d,"next_by_subj":">"}`, next)
		got := scenario.Query[stored](s.owners[a], get, messageNotFound)
		if got.Error != nil {
			return
		}
		s.stored[a] = append(s.stored[a], s.arrivalOf(got.Message.Data))
		next = got.Message.Seq + 1
	}
}

// awaitStored checks that consumers give a user all the stored messages that the user may see. A user who is refused the whole stream
// needs a consumer for each subject.
func (s *run) awaitStored(user int) {
	c, g := s.clients[user], s.file[user]
	missing := slices.DeleteFunc(slices.Clone(s.stored[g.account]), func(a arrival) bool { return !sees(a.message.subject, g.account)(g) })
	var readers []*subscription
	for range finalWatches {
		s.Await(c.Flush) // a connection may have died unnoticed
		if c.Connection() != 0 {
			s.World.Reload(c.Server()) // a server that was paused has missed reloads
			readers = append(readers, s.watch(user, wildcard, true))
			for subject := range subjects {
				if !reads(wildcard)(g) && slices.ContainsFunc(missing, func(a arrival) bool { return a.message.subject == subject }) {
					readers = append(readers, s.watch(user, subject, true))
				}
			}
		}
		s.Sleep(time.Second)

		for _, reader := range readers {
			missing = slices.DeleteFunc(missing, func(a arrival) bool { return reader.got(a.message) })
		}
		if len(missing) == 0 || c.Rotten() {
			return
		}
	}
	s.Wrong("reload-denies", "no consumer gives %s a stored message on %s", userName(user), subjectName(missing[0].message.subject))
}
