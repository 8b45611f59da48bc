package session

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/nats-io/nkeys"

	"weir/model/subject"
	"weir/node/auth"
	"weir/node/event"
	"weir/node/route"
	"weir/transport/wire"
)

// A leaf node is a server that takes part in one account of another system, its hub, like a client: over one link, on which each side
// tells what is subscribed to over there, and sends each message once. This file is the link, at the hub and at the leaf.

// leaf is what a session is besides when it is such a link.
type leaf struct {
	session *Session
	link    route.Link
	// uplink is how this server joined a hub; nil: the other server has joined this one.
	uplink *event.Uplink
	// greeted says that the hub has said INFO, linked that interest is told.
	greeted, linked bool
	// permissions are what the hub lets this server do; nil: everything.
	permissions *auth.Permissions
	// denied are patterns of subjects that do not leave over the link, refused of those that are not asked for.
	denied, refused []string
	// gathered are the messages that are being handed out.
	gathered []gathered
}

// gathered is a message for the other server: one copy for all that is subscribed to over there.
type gathered struct {
	m *route.Message
	// to is where it is routed over there, shown what receivers see as its subject.
	to, shown []byte
	queues    []byte
}

// leafControlLineBytes bounds the control lines of servers, which name queue groups.
const leafControlLineBytes = 1 << 20

// toldAtOnce bounds the interests that are told before the other server has taken them.
const toldAtOnce = 4096

// deniedMax bounds the patterns that a leaf node does not want: each message is held against all of them.
const deniedMax = 1024

// localSubjects belong to each JetStream by itself: other systems ask for it by its domain.
var localSubjects = []string{"$JS.API.>", "$KV.>", "$OBJ.>", "$SYS.>"}

func openLeaf(s *Session) {
	l := &leaf{session: s, uplink: s.params.Uplink}
	l.link = route.Link{Conn: s.params.ID, Up: l.uplink != nil, Announce: l.announce}
	l.denied = slices.Clone(localSubjects)
	if domain := s.config.Info.Domain; domain != "" {
		l.denied = append(l.denied, "$JS."+domain+".API.>")
	}
	l.refused = slices.Clone(localSubjects)
	s.leaf = l
	s.connect = wire.Connect{}
	if u := l.uplink; u != nil {
		l.denied, l.refused = append(l.denied, u.DenyExports...), append(l.refused, u.DenyImports...)
		s.bind(auth.Identity{Account: u.Account})
		return
	}
	s.orders.Gate = true
}

func (l *leaf) info(info *wire.Info) *wire.LeafInfo {
	s := l.session
	made := wire.LeafInfo{Info: *info, InfoOnConnect: true}
	made.AuthRequired, made.ConnectURLs, made.Nonce = true, nil, s.params.Nonce
	made.Host, made.Port = s.config.LeafNodes.Host, s.config.LeafNodes.Port
	made.TLSRequired, made.TLSVerify, made.TLSAvailable = s.config.LeafNodes.Protected, s.config.LeafNodes.Verify, false
	if p := s.identity.Permissions; p != nil {
		c := p.Config()
		made.Import = &wire.SubjectRules{Allow: c.Subscribe.Allow, Deny: c.Subscribe.Deny}
		made.Export = &wire.SubjectRules{Allow: c.Publish.Allow, Deny: c.Publish.Deny}
	}
	return &made
}

// handle carries out an operation of the other server.
func (l *leaf) handle(op *wire.Op) {
	s := l.session
	s.active()
	switch op.Kind {
	case wire.KindPub:
		l.publish(op)
	case wire.KindSub:
		l.subscribe(op)
	case wire.KindUnsub:
		if sub := s.bySid[string(op.Sid)]; sub != nil {
			s.removeSub(sub)
		}
	case wire.KindPing:
		s.ping()
	case wire.KindPong:
		s.timers.pong(s.host.Now().Mono)
	case wire.KindConnect:
		l.joined(op.Args)
	case wire.KindInfo:
		l.hubInfo(op.Args)
	case wire.KindErr:
		if bytes.Contains(op.Args, []byte("Permissions Violation")) {
			return // one message or subscription was refused
		}
		s.refusal = errors.New("the other server says " + string(op.Args))
		s.Close(wire.ProtocolViolation, "")
	}
}

// joined takes what a leaf node says of itself, decides about it, and begins the link.
func (l *leaf) joined(args []byte) {
	s := l.session
	var said wire.LeafConnect
	if err := json.Unmarshal(args, &said); err != nil || l.uplink != nil || s.connected {
		s.Close(wire.ProtocolViolation, "")
		return
	}
	own := s.config.Info.Cluster
	switch {
	case said.Lang != "" || said.Gateway != "":
		s.Close(wire.ProtocolViolation, "attempted to connect to leafnode port")
		return
	case own != "" && said.Cluster == own:
		s.Close(wire.ProtocolViolation, "remote leafnode has same cluster name")
		return
	case len(said.DenyPub) > deniedMax:
		s.Close(wire.ProtocolViolation, "too many denied subjects")
		return
	}
	s.handleConnect(args)
	if s.reason != 0 {
		return
	}
	s.connect.Verbose, s.connect.Pedantic, s.connect.Echo, s.connect.Lang = false, false, false, ""
	l.denied = append(l.denied, said.DenyPub...)
	l.link.Up = said.Hub
	info := s.info()
	info.ConnectInfo, info.RemoteAccount = true, s.identity.Account
	info.IsSystemAccount = s.identity.Account == s.config.SystemAccount
	s.begin()
	s.appendInfo(&info)
	l.linkUp()
}

// hubInfo takes what the hub says of itself. The first time this server says who it is, and when the hub has let it in the link begins.
func (l *leaf) hubInfo(args []byte) {
	s := l.session
	var info wire.LeafInfo
	if err := json.Unmarshal(args, &info); err != nil || l.uplink == nil {
		s.Close(wire.ProtocolViolation, "")
		return
	}
	if info.Import != nil || info.Export != nil {
		l.permissions = permitted(info.Export, info.Import)
	}
	if !l.greeted {
		if info.ClientID == 0 || info.LeafURLs == nil && !info.InfoOnConnect {
			s.refusal = errors.New("the other port is not for leaf nodes")
			s.Close(wire.ProtocolViolation, "")
			return
		}
		l.greeted, s.headers = true, s.config.Info.Headers && info.Headers
		l.introduce(&info)
	}
	if !l.linked && (info.ConnectInfo || !info.InfoOnConnect) {
		s.connected = true
		s.connect.Name = info.ServerName
		s.timers.connected(s.host.Now().Mono, s.config.pingInterval(&s.params), s.params.Random)
		l.linkUp()
	}
}

// permitted are the permissions that a hub tells; what can not be read permits nothing.
func permitted(publish, subscribe *wire.SubjectRules) *auth.Permissions {
	rules := func(r *wire.SubjectRules) auth.Rules {
		if r == nil {
			return auth.Rules{}
		}
		return auth.Rules{Allow: r.Allow, Deny: r.Deny}
	}
	p, err := auth.NewPermissions(auth.PermissionsConfig{Publish: rules(publish), Subscribe: rules(subscribe)})
	if err != nil {
		none := auth.Rules{Deny: []string{">"}}
		p, _ = auth.NewPermissions(auth.PermissionsConfig{Publish: none, Subscribe: none})
	}
	return p
}

// introduce says who this server is, and signs what the hub asks it to.
func (l *leaf) introduce(info *wire.LeafInfo) {
	s := l.session
	u, own := l.uplink, &s.config.Info
	c := wire.LeafConnect{
		Version: own.Version, ServerID: own.ServerID, Name: own.ServerName, Domain: own.Domain, Cluster: own.Cluster, Headers: own.Headers,
		JetStream: own.JetStream, RemoteAccount: u.Account, Protocol: 1, User: u.User, Pass: u.Password, Token: u.Token, JWT: u.JWT,
		DenyPub: u.DenyImports,
	}
	if u.Seed != "" {
		pair, err := nkeys.FromSeed([]byte(u.Seed))
		if err == nil {
			var signature []byte
			if signature, err = pair.Sign([]byte(info.Nonce)); err == nil {
				c.Sig = base64.RawURLEncoding.EncodeToString(signature)
			}
			if u.JWT == "" && err == nil {
				c.Nkey, err = pair.PublicKey()
			}
		}
		if err != nil {
			s.refusal = fmt.Errorf("sign for the hub: %w", err)
			s.Close(wire.AuthenticationFailure, "")
			return
		}
	}
	s.begin()
	s.out = wire.AppendLeafConnect(s.out, &c)
}

// linkUp begins to tell the other server what is subscribed to here.
func (l *leaf) linkUp() {
	s := l.session
	l.linked = true
	s.begin()
	s.out = wire.AppendLeafSub(s.out, l.loopSubject(), "", 1)
	s.table.Link(&l.link)
	l.tellMore()
}

// tellMore tells more of the interest that there was before the link, as long as the other server takes it.
func (l *leaf) tellMore() {
	s := l.session
	if l.linked && s.reason == 0 && s.PendingBytes() < s.config.PendingBytesMax/behindShare {
		s.table.Tell(&l.link, toldAtOnce)
	}
}

// loopSubject is subscribed to by the account of this server alone. When it comes back over a link, messages would too.
func (l *leaf) loopSubject() string {
	s := l.session
	h := fnv.New64a()
	_, _ = h.Write([]byte(s.identity.Account)) // it takes everything
	return fmt.Sprintf("%s%s%x", loopPrefix, s.config.Info.ServerID, h.Sum64())
}

const loopPrefix = "$LDS."

// announce tells the other server how many subscriptions there are to a pattern.
func (l *leaf) announce(pattern, queue string, count uint64) {
	s := l.session
	if s.reason != 0 || slices.ContainsFunc(l.refused, func(p string) bool { return subject.Subset(pattern, p) }) {
		return
	}
	if p := l.permissions; p != nil && !strings.HasPrefix(pattern, loopPrefix) && !p.MaySubscribe([]byte(pattern), []byte(queue)) {
		return
	}
	s.begin()
	s.out = wire.AppendLeafSub(s.out, pattern, queue, count)
}

// subscribe takes what is subscribed to over there.
func (l *leaf) subscribe(op *wire.Op) {
	s := l.session
	if !l.linked {
		s.Close(wire.ProtocolViolation, "Authorization Violation")
		return
	}
	if string(op.Subject) == l.loopSubject() {
		s.refusal = errors.New("the link closes a loop: messages would come back")
		s.Close(wire.ProtocolViolation, fmt.Sprintf("Loop detected for leafnode account=%q. Delaying attempt to reconnect for 30s", s.identity.Account))
		return
	}
	if old := s.bySid[string(op.Sid)]; old != nil {
		if int(old.Members) == op.Max {
			return
		}
		s.removeSub(old)
	}
	s.subscribe(op)
}

// publish hands on a message of the other server. What a consumer there delivers names in its reply what receivers are to see as
// the subject.
func (l *leaf) publish(op *wire.Op) {
	s := l.session
	s.stats.in(len(op.Header) + len(op.Payload))
	if !l.linked || matchesAny(op.Subject, localSubjects) {
		return
	}
	s.traffic.in(len(op.Header) + len(op.Payload))
	if to, changed := s.host.Rename(s, op.Subject); changed {
		if len(to) == 0 {
			return
		}
		renamed := *op
		renamed.Subject, op = to, &renamed
	}
	if !s.policy.mayPublish(op.Subject) {
		s.sendErr(fmt.Sprintf("Permissions Violation for Publish to %q", op.Subject))
		return
	}
	shown, reply := op.Subject, op.Reply
	if at := shownAt(reply); at > 0 {
		shown, reply = reply[at+1:], reply[:at]
	}
	if refused := s.policy.checkIndirect(op.Subject, reply, op.Header, op.Payload); refused != "" {
		s.sendErr(refused)
		return
	}
	s.message = route.Message{
		From: s.params.ID, To: op.Subject, Subject: shown, Reply: reply, Header: s.policy.markLimited(op.Subject, op.Header), Payload: op.Payload,
		Near: l.link.Up, Chosen: true, Groups: op.Args,
	}
	s.host.Publish(s, &s.message)
	s.message = route.Message{}
}

// shownAt returns where the "@" before the subject is in the reply of a message of a consumer, -1 without one: behind nine tokens.
func shownAt(reply []byte) int {
	if !bytes.HasPrefix(reply, ackPrefix) {
		return -1
	}
	dots := 0
	for i, c := range reply {
		if c == '.' {
			dots++
		}
		if c == '@' && dots >= 8 && i+1 < len(reply) {
			return i
		}
	}
	return -1
}

func matchesAny(literal []byte, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return subject.Matches(literal, p) })
}

// Deliver notes that the other server gets a message, for a subscription there.
func (l *leaf) Deliver(sub *route.Sub, m *route.Message) bool {
	s := l.session
	if s.reason != 0 || m.From == s.params.ID || matchesAny(m.To, l.denied) || l.permissions != nil && !l.permissions.MayPublish(m.To) {
		return false
	}
	if s.policy.filtered && !s.policy.mayDeliver(m, sub.Queue) {
		return false
	}
	at := slices.IndexFunc(l.gathered, func(g gathered) bool { return g.m == m && bytes.Equal(g.to, m.To) })
	if at < 0 {
		if !slices.ContainsFunc(l.gathered, func(g gathered) bool { return g.m == m }) {
			m.Gathered = append(m.Gathered, l)
		}
		at = len(l.gathered)
		if at == cap(l.gathered) {
			l.gathered = append(l.gathered, gathered{})
		}
		l.gathered = l.gathered[:at+1]
		g := &l.gathered[at]
		g.m, g.to, g.shown, g.queues = m, append(g.to[:0], m.To...), append(g.shown[:0], m.Subject...), g.queues[:0]
	}
	if sub.Queue != "" {
		g := &l.gathered[at]
		if len(g.queues) > 0 {
			g.queues = append(g.queues, ' ')
		}
		g.queues = append(g.queues, sub.Queue...)
	}
	sub.Delivered++
	return true
}

// Finish sends what has been gathered of a message. It implements route.Finisher.
func (l *leaf) Finish(m *route.Message) {
	s := l.session
	kept := 0
	for i := range l.gathered {
		if g := &l.gathered[i]; g.m == m {
			l.sendOver(g)
			g.m = nil
			continue
		}
		l.gathered[kept], l.gathered[i] = l.gathered[i], l.gathered[kept]
		kept++
	}
	l.gathered = l.gathered[:kept]
	s.checkPending()
	if s.reason == 0 {
		s.slowDown(m.From)
	}
}

func (l *leaf) sendOver(g *gathered) {
	s := l.session
	if s.reason != 0 {
		return
	}
	m := g.m
	msg := wire.Msg{Subject: g.to, Reply: m.Reply, Header: m.Header, Payload: m.Payload}
	if bytes.HasPrefix(m.Reply, ackPrefix) && !bytes.Equal(g.to, g.shown) {
		msg.Reply = append(append(slices.Clone(m.Reply), '@'), g.shown...)
	}
	s.begin()
	s.out = wire.AppendLeafMsg(s.out, &msg, g.queues, s.headers)
	size := len(m.Payload)
	if s.headers {
		size += len(m.Header)
	}
	s.stats.out(size)
	s.traffic.out(size)
	s.stats.LastActivityWall = s.host.Now().Wall
}
