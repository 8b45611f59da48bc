package forward

import (
	"testing"
	"time"

	"weir/model/stream/outcomes"
	"weir/spec/ident"
)

// outage is a server with a clock. It keeps what it passes to server 2, which answers only barriers and reports.
type outage struct {
	*keeper
	now, heardAt, connectedAt int64
	backlogged, noAck         bool
	report                    func(*report)
	refused                   int
}

func newOutage() *outage {
	o := &outage{keeper: &keeper{}, now: int64(time.Hour)}
	o.relay = newRelay(o)
	return o
}

func (o *outage) Now() int64                                 { return o.now }
func (o *outage) Heard(ident.Server) int64                   { return o.heardAt }
func (o *outage) Alive(ident.Server) bool                    { return o.now-o.heardAt < int64(time.Second) }
func (o *outage) Backlogged(ident.Server) bool               { return o.backlogged }
func (o *outage) SendsPubAcks(ident.Group) bool              { return !o.noAck }
func (o *outage) ConnectedSince(ident.Group) int64           { return o.connectedAt }
func (o *outage) Captures(ident.Group, *Message) bool        { return true }
func (o *outage) Refuse(ident.Group, *Message, refusal)      { o.refused++ }
func (o *outage) SendBarrier(to ident.Server, g ident.Group) { o.relay.Drained(to, g) }

func (o *outage) SendInquiry(_ ident.Server, _ ident.Group, _ inquiry, done func(*report)) {
	o.report = done
}

// wait lets time pass in Ticks, during which the leader is heard or is not.
func (o *outage) wait(span time.Duration, heard bool) {
	const tick = 50 * time.Millisecond
	for range span / tick {
		o.now += int64(tick)
		if heard {
			o.heardAt = o.now
		}
		o.relay.Tick(o.now)
	}
}

// backlog lets time pass at a leader that is slow.
func (o *outage) backlog(span time.Duration) {
	o.backlogged = true
	o.wait(span, true)
}

func (o *outage) publish(reply string) {
	o.relay.Send(o.now, group, &Message{Reply: []byte(reply), From: 5})
}

func TestPublishIsRepeatedOnlyWhileItsClientWaits(t *testing.T) {
	silence := func(span time.Duration) func(*outage) {
		return func(o *outage) { o.wait(span, false) }
	}
	for _, c := range []struct {
		name           string
		noReply, noAck bool
		// earlier happens before the publish, meanwhile between the publish and the end of the session, and inquiry before the report.
		earlier, meanwhile, inquiry func(*outage)
		refused                     bool
	}{
		{name: "a silence of five seconds", meanwhile: silence(5 * time.Second)},
		{name: "a longer silence", meanwhile: silence(5100 * time.Millisecond), refused: true},
		{name: "no reply subject", noReply: true, meanwhile: silence(time.Minute)},
		{name: "a stream with no_ack", noAck: true, meanwhile: silence(time.Minute)},
		{name: "a leader without a backlog", meanwhile: func(o *outage) { o.wait(6*time.Second, true) }, refused: true},
		{name: "a backlog, then a short silence", meanwhile: func(o *outage) {
			o.backlog(time.Minute)
			o.wait(4*time.Second, false)
		}},
		{name: "a backlog, then a long silence", refused: true, meanwhile: func(o *outage) {
			o.backlog(time.Minute)
			o.wait(5100*time.Millisecond, false)
		}},
		{name: "a backlog before the publish", refused: true, meanwhile: silence(6 * time.Second), earlier: func(o *outage) {
			o.publish("")
			o.backlog(time.Minute)
		}},
		{name: "a pause of this server during a backlog", refused: true, meanwhile: func(o *outage) {
			o.backlog(time.Second)
			o.now += int64(30 * time.Second)
			o.backlog(time.Second)
		}},
		{name: "a slow report", meanwhile: silence(time.Second), inquiry: func(o *outage) { o.wait(8*time.Second, true) }},
		{name: "a slow report after a long silence", refused: true, meanwhile: silence(6 * time.Second), inquiry: func(o *outage) {
			o.wait(time.Second, true)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := newOutage()
			o.noAck = c.noAck
			if c.earlier != nil {
				c.earlier(o)
				o.relay.Responded(&o.last, 0, nil, false)
			}

			if c.noReply {
				o.publish("")
			} else {
				o.publish("inbox")
			}
			passedBefore := o.passed
			c.meanwhile(o)
			o.relay.ServerDown(2)
			if c.inquiry != nil {
				c.inquiry(o)
			}
			o.report(&report{Term: 1})

			o.relay.Audit()
			repeated := o.passed - passedBefore
			if repeated+o.refused != 1 || (o.refused == 1) != c.refused {
				t.Errorf("the publish was repeated %d times and refused %d times; want it refused: %t", repeated, o.refused, c.refused)
			}
		})
	}
}

// A replica that has dropped the result of a publish cannot tell whether the publish is stored.
func TestPublishWithAnUnknownOutcomeIsNeitherRepeatedNorRefused(t *testing.T) {
	o := newOutage()
	o.publish("forgotten")
	forgotten := o.last.number
	o.publish("known")
	passedBefore := o.passed

	o.relay.ServerDown(2)
	o.report(&report{Term: 1, Report: outcomes.Report{Forgotten: forgotten}})
	o.relay.Audit()
	if repeated := o.passed - passedBefore; repeated != 1 || o.refused != 0 || string(o.last.reply) != "known" {
		t.Errorf("%d publishes are repeated, the last for %q, and %d are refused; want only the second repeated", repeated, o.last.reply, o.refused)
	}
}

func TestPublishThatALeaderReturnsKeepsItsSlowTime(t *testing.T) {
	for _, slow := range []bool{false, true} {
		o := newOutage()
		o.publish("")
		o.backlog(time.Minute)
		o.relay.Responded(&o.last, 0, nil, false)

		m := Message{Reply: []byte("inbox"), From: 5}
		o.relay.Send(o.now, group, &m)
		o.wait(10*time.Second, slow)
		o.relay.ReturnedKept(o.now, 2, new(o.last), &Message{Reply: m.Reply, From: m.From, Until: m.Until})
		if refused := o.refused == 1; refused == slow {
			t.Errorf("the leader was only slow: %t, and the publish is refused: %t", slow, refused)
		}
	}
}

func TestOwnPublishOfADeposedLeaderIsRefusedOnlyAfterAnOutage(t *testing.T) {
	for _, c := range []struct {
		waited               time.Duration
		reconnected, refused bool
	}{
		{waited: time.Minute},
		{waited: 4 * time.Second, reconnected: true},
		{waited: 6 * time.Second, reconnected: true, refused: true},
	} {
		o := newOutage()
		m := Message{Reply: []byte("inbox"), From: 5, Until: o.relay.nextDeadline(o.now)}
		o.relay.Deposed(group, m.From)
		o.wait(c.waited, true)
		if c.reconnected {
			o.connectedAt = o.now
		}
		o.relay.Returned(o.now, o.Self(), group, &m)
		o.relay.Drained(o.Self(), group)

		if o.passed+o.refused != 1 || (o.refused == 1) != c.refused {
			t.Errorf("%+v: the publish was repeated %d times and refused %d times", c, o.passed, o.refused)
		}
	}
}
