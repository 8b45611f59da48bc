package sidebyside

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

const (
	pingInterval = 100_000 * time.Hour
	storageMax   = 1 << 40
	// pause is how long both servers have after each request for what they do a little later.
	pause = 5 * time.Millisecond
)

// The clients of both servers.
const (
	caller   = iota + 1 // publishes and asks
	receiver            // gets messages of consumers
	observer            // gets advisories
)

// pair are both servers with the same clients.
type pair struct {
	reference *reference
	weir      *weir
	apiPrefix string
	// sequences counts the sequences, which have names of their own.
	sequences int
	// referenceGreeting and weirGreeting are what the servers have sent while the clients connected.
	referenceGreeting, weirGreeting string
}

func startPair(t *testing.T) *pair { return startPairWith(t, settings{}) }

// settings are the options in which a pair of servers departs from the defaults.
type settings struct {
	// restricted servers have a domain and low limits, and ignore unknown members of requests.
	restricted bool
	// scoped is the feature flag js_ack_fc_v2.
	scoped bool
	// servers is the size of Weir's cluster; 0 stands for a single server. The reference server is always alone, because its routes need
	// real sockets, which virtual time rules out.
	servers int
}

// startPairWith starts both servers.
func startPairWith(t *testing.T, with settings) *pair {
	p := &pair{reference: startReference(t, with), weir: startWeir(t, with), apiPrefix: "$JS.API."}
	if with.restricted {
		p.apiPrefix = "$JS.hub.API."
	}
	for _, client := range []int{caller, receiver, observer} {
		p.reference.open(client)
		p.weir.open(client)
		p.send(client, "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\nPING\r\n")
	}
	p.send(caller, "SUB reply.> reply\r\n")
	p.send(observer, "SUB $JS.EVENT.> advisory\r\n")
	p.sleep(time.Second)
	for _, client := range []int{caller, receiver, observer} {
		p.referenceGreeting += p.reference.read(client)
		p.weirGreeting += p.weir.read(client)
	}
	return p
}

func (p *pair) send(client int, text string) {
	coarseTime.Store(time.Now().UnixNano())
	p.reference.send(client, text)
	p.weir.send(client, text)
	synctest.Wait()
}

// sleep lets time pass for both.
func (p *pair) sleep(d time.Duration) {
	p.weir.sleep(d)
	synctest.Wait()
}

// sequence is one random sequence of requests to both servers. It ends when they differ.
type sequence struct {
	*pair
	random *rand.Rand
	// name begins the names of all streams and subjects.
	name  string
	steps []step
	trace []string
	// difference describes how the servers disagreed in the last step; empty if they agree.
	difference string
	// explanation names the row of the table of differences that accounts for difference; empty if none does.
	explanation string
	// replies counts the subjects for replies.
	replies int
	// orderly says that messages are removed from the front only. Then consumers acknowledge all messages at once: see the table of
	// differences.
	orderly bool
	// aging says that messages end by themselves. Then no consumer has max_ack_pending, as a place for the next delivery would be free a
	// little earlier in one of the servers.
	aging bool
	// retention is that of the stream.
	retention string
	// perSubject is max_msgs_per_subject.
	perSubject any
	kind       *kind
	// policy is the priority policy of consumers with groups.
	policy string
	// pinsExpire says that the priority timeout is short enough to pass.
	pinsExpire bool
	// pausedUntil is the end of the last pause.
	pausedUntil time.Time
	// idEpoch is part of message ids, see drawID.
	idEpoch int
	// filter and filters are those of the consumers c2 and c3.
	filter  string
	filters []string
	// bounded says that a consumer had max_ack_pending.
	bounded bool
	// sampled says that a consumer had sample_freq.
	sampled bool
	// deleted has the names of the consumers that the reference server reported as deleted.
	deleted []string
	// handed are the deliveries of consumers, to be acknowledged.
	handed []delivery
	// answers are the reference server's to the last step. beforeRestore is consumersIn of those just before the last restore.
	answers       []delivery
	beforeRestore string
	// repeatedByRestore says that a consumer with the ack policy "all" had pending messages at a restore.
	repeatedByRestore bool
	leniency
}

// leniency says what can not be compared after some steps.
type leniency struct {
	// marks says that the stream had delete markers at some time: the reference server stores them up to a second late.
	marks bool
	// delayed says that a delivery was refused with a delay, or acknowledged late: see the table of differences.
	delayed bool
	// copied says that other streams copy this one: the reference server reports the consumers that it makes for that.
	copied bool
}

// do sends protocol text, lets both servers finish, and compares what their clients got.
func (s *sequence) do(client int, text string) { s.take(step{client: client, text: text}) }

func (s *sequence) take(next step) {
	if s.difference != "" {
		return
	}
	s.steps, s.trace = append(s.steps, next), append(s.trace, next.String())
	switch {
	case next.wait > 0:
		s.idEpoch++
		s.sleep(next.wait)
	case next.restore:
		s.difference = s.replaceByBackup(s.reference.t, next.text, next.crosswise)
		if onlyReferenceRefusesSize(s.difference) {
			s.explanation = "a backup is restored although max_msg_size was lowered after a message was stored"
		}
		// The advisories name times and sizes.
		s.reference.read(observer)
		s.weir.read(observer)
	default:
		s.send(next.client, next.text)
		s.sleep(pause)
	}
	s.compare()
}

// request publishes with a reply subject of its own.
func (s *sequence) request(subject, header, body string) {
	s.replies++
	s.do(caller, publication(subject, fmt.Sprintf("reply.%d", s.replies), header, body))
}

func (s *sequence) api(tail, body string) {
	s.request(s.apiPrefix+tail, "", body)
}

func publication(subject, reply, header, body string) string {
	if header == "" {
		return fmt.Sprintf("PUB %s %s %d\r\n%s\r\n", subject, reply, len(body), body)
	}
	return fmt.Sprintf("HPUB %s %s %d %d\r\n%s%s\r\n", subject, reply, len(header), len(header)+len(body), header, body)
}

// wait lets time pass and compares what came meanwhile.
func (s *sequence) wait(d time.Duration) { s.take(step{wait: d}) }
