package exports

import (
	"slices"
	"testing"

	"weir/model/subject"
	"weir/node/broker/subs"
)

// reimport replaces the imports as a reload does, with one from the given account.
func (s *stage) reimport(from *subs.Table, there, here string) {
	names, err := subject.NewRenaming(there, here)
	if err != nil {
		s.t.Fatal(err)
	}
	s.services.Unimport(s.asks)
	s.services.Import(s.asks, names, false, Provider{Routes: from, Export: Export{Kind: Service, Responses: Streamed, ThresholdNanos: 4}})
	s.services.EndWithdrawn(map[*subs.Table]string{s.asks: "ASKS"})
}

func TestResponsesLastAsLongAsTheRequestIsPermitted(t *testing.T) {
	const responses = 10
	for _, request := range []struct {
		name, prefix, reply string
		afterWithdrawal     int
	}{
		{name: "request", prefix: "help.", afterWithdrawal: 3},
		{name: "conversation", prefix: "help.", reply: "more", afterWithdrawal: 3},
		{name: "pull", prefix: "$JS.API.CONSUMER.MSG.NEXT.S.", reply: "$JS.ACK.S.me.1"},
		{name: "pull in a domain", prefix: "$JS.hub.API.CONSUMER.MSG.NEXT.S.", reply: "$JS.ACK.S.me.1"},
		{name: "pull under another name", prefix: "next.", reply: "$JS.ACK.S.me.1"},
	} {
		for _, change := range []struct {
			name, there, here       string
			otherAccount, withdraws bool
		}{
			{name: "unchanged", there: "*", here: "ask.*"},
			{name: "renamed", there: "*", here: "call.*"},
			{name: "widened", there: ">", here: "ask.>"},
			{name: "narrowed to the request", there: "me", here: "ask.me"},
			{name: "narrowed to another request", there: "you", here: "ask.me", withdraws: true},
			{name: "from another account", there: "*", here: "ask.*", otherAccount: true, withdraws: true},
		} {
			t.Run(request.name+", "+change.name, func(t *testing.T) {
				s := newStage(t, Export{})
				s.reimport(s.serves, request.prefix+"*", "ask.*")
				var path string
				s.listen(s.serves, request.prefix+"me", func(m *subs.Message) { path = string(m.Reply) })
				client := s.listen(s.asks, "inbox", nil)
				publish(s.asks, "ask.me", "inbox", "")

				s.reimport(s.serves, request.prefix+"*", "ask.*") // the request is older than the import that is changed
				from := s.serves
				if change.otherAccount {
					from = subs.NewTable(s.random)
				}
				s.reimport(from, request.prefix+change.there, change.here)
				for range responses {
					s.step.Mono++
					publish(s.serves, path, request.reply, "")
				}

				want := responses
				if change.withdraws {
					want = request.afterWithdrawal
				}
				if interest := s.serves.HasInterest([]byte(path)); len(client.got) != want || interest == change.withdraws {
					t.Errorf("%d responses, want %d; the service sees interest: %t", len(client.got), want, interest)
				}

				s.services.Tick(s.step.Mono + expiryIntervalNanos)
				if open := len(s.services.pending); open != 0 {
					t.Errorf("%d return paths outlast the threshold", open)
				}
			})
		}
	}
}

func TestAWithdrawnPullIsMutedUntilItsImportReturns(t *testing.T) {
	const pull, ack = "$JS.API.CONSUMER.MSG.NEXT.S.", "$JS.ACK.S.me.1"
	for _, c := range []struct {
		name, prefix string
		chained      bool
	}{
		{name: "pull", prefix: pull},
		{name: "pull under another name", prefix: "next."},
		{name: "pull through a further import", prefix: pull, chained: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newStage(t, Export{})
			leader := s.serves
			if c.chained {
				leader = subs.NewTable(s.random)
				names, err := subject.NewRenaming(pull+"*", pull+"*")
				if err != nil {
					t.Fatal(err)
				}
				s.services.Import(s.serves, names, false, Provider{Routes: leader, Export: Export{Responses: Streamed, ThresholdNanos: 4}})
			}
			s.reimport(s.serves, c.prefix+"*", "ask.*")
			var path string
			s.listen(leader, c.prefix+"me", func(m *subs.Message) { path = string(m.Reply) })
			client := s.listen(s.asks, "inbox", nil)
			publish(s.asks, "ask.me", "inbox", "")
			publish(leader, path, ack, "before")

			announced := func() bool {
				mark := path + subs.MutedSuffix
				return slices.ContainsFunc(leader.AppendMatches(nil, []byte(mark)), func(s *subs.Sub) bool { return s.Pattern == mark })
			}
			if s.reimport(s.serves, "other.*", "ask.*"); !announced() {
				t.Error("other servers are not told that the path is muted")
			}

			// A leader that runs nats-server notices nothing, and goes on for longer than the response threshold.
			for range 10 {
				s.reimport(s.serves, "other.*", "ask.*")
				s.step.Mono++
				if taken := publish(leader, path, "", "heartbeat") + publish(leader, path, ack, "secret"); taken > 0 {
					t.Fatal("a response counts as received")
				}
			}

			s.reimport(s.serves, c.prefix+"*", "ask.*")
			if announced() {
				t.Error("other servers still take the path for muted")
			}
			publish(leader, path, ack, "after")
			if want := []string{"inbox before", "inbox after"}; !slices.Equal(client.got, want) {
				t.Errorf("the importer has got %q, want %q", client.got, want)
			}
		})
	}
}
