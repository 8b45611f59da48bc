package session

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/auth"
	"weir/node/event"
	"weir/node/msgtrace"
	"weir/node/route"
)

// What a client publishes can make the server publish in turn: an answer to the reply subject, what a consumer delivers, what a
// stream publishes again. The server does so for a client only where the client may publish itself, or in an inbox that it may
// subscribe to. Clients without permissions may do everything, and cost nothing here.

// policy enforces the permissions of one connection.
type policy struct {
	host  Host
	conn  event.ConnID
	table *route.Table
	// permissions is nil if everything is allowed.
	permissions *auth.Permissions
	// system is set for connections of the system account.
	system bool
	// filtered is set once a subscription overlaps a deny rule, so that each delivery must be checked.
	filtered bool
	// replies holds the reply subjects that the client may publish to; nil without allow_responses.
	replies *auth.Replies
	// local is scratch space for a subject without its domain.
	local []byte
}

// setPermissions replaces the permissions. Replies that were granted stay valid as long as responses are allowed at all.
func (p *policy) setPermissions(permissions *auth.Permissions, subs []*route.Sub) {
	p.permissions = permissions
	switch {
	case permissions == nil || permissions.Responses() == nil:
		p.replies = nil
	case p.replies == nil:
		p.replies = auth.NewReplies(*permissions.Responses())
	}
	p.filtered = permissions != nil && slices.ContainsFunc(subs, func(sub *route.Sub) bool { return permissions.Filters([]byte(sub.Pattern)) })
}

// mayDeliver reports whether the client may receive m: neither the subject it is routed to nor the one it shows may be denied.
func (p *policy) mayDeliver(m *route.Message, queue string) bool {
	return p.permissions.MayDeliver(m.To, queue) && (bytes.Equal(m.To, m.Subject) || p.permissions.MayDeliver(m.Subject, queue))
}

// inboxPrefix begins the first token of inboxes, whatever a client adds to it.
var inboxPrefix = []byte("_INBOX")

// checkIndirect returns why a client may not publish a message whose subject it may publish to: what the server would do
// in turn is not permitted. It returns "" when it is.
func (p *policy) checkIndirect(to, reply, hdr, payload []byte) string {
	if p.permissions == nil {
		return ""
	}
	if bytes.HasPrefix(reply, ackPrefix) {
		reply = nil // of a leaf node: for whoever acknowledges what a consumer over there delivers
	}
	if len(reply) > 0 && !p.mayBeSent(reply) && p.table.Served(to) && !p.table.OnlyOf(p.conn, reply) {
		return "Permissions Violation for Publish with Reply of " + strconv.Quote(string(reply))
	}
	for _, name := range [...]string{header.ScheduleTarget, header.Scheduler} { // the schedule that is named ends
		if target := header.Get(hdr, name); len(target) > 0 && !p.mayCause(target) {
			return violation(target)
		}
	}
	if dest := []byte(msgtrace.Parse(hdr, "").Dest); len(dest) > 0 && !p.mayCause(dest) {
		return violation(dest)
	}
	// A schedule may copy the last message of a subject to where the client reads it.
	if source := header.Get(hdr, header.ScheduleSource); len(source) > 0 && !p.permissions.MaySubscribe(source, nil) {
		return "Permissions Violation for Subscription to " + strconv.Quote(string(source))
	}
	for _, target := range targets(to, payload) {
		if !p.mayBeSent([]byte(target)) {
			return violation([]byte(target))
		}
	}
	return ""
}

// markLimited returns the header of a message, with a mark if it asks for a restore and the client may not publish to every subject: where
// the consumers of an archive deliver to is known to the server alone that reads it.
func (p *policy) markLimited(to, hdr []byte) []byte {
	if p.permissions == nil || !bytes.HasPrefix(to, []byte("$JS.")) || !bytes.Contains(to, []byte(".STREAM.RESTORE.")) || p.permissions.MayPublishAll([]byte(">")) {
		return hdr
	}
	return header.Set(hdr, header.LimitedClient, "true")
}

func violation(to []byte) string {
	return "Permissions Violation for Publish to " + strconv.Quote(string(to))
}

// mayBeSent reports whether the server may publish to a subject, or to those of a pattern, because the client asks it to.
func (p *policy) mayBeSent(to []byte) bool {
	return bytes.HasPrefix(to, inboxPrefix) && p.permissions.MaySubscribe(to, nil) || p.mayCause(to)
}

// mayCause reports whether the client may itself publish to a subject, or to all of a pattern, under each of its names.
func (p *policy) mayCause(to []byte) bool {
	return !reserved(to, p.system) && (p.permissions == nil || p.permissions.MayPublishAll(to) && !p.deniedByDomain(to))
}

// deniedByDomain reports whether a subject names a domain and the client may not publish to what it stands for.
func (p *policy) deniedByDomain(to []byte) bool {
	local, aliased := jsapi.AppendLocal(p.local[:0], to)
	p.local = local[:0]
	return aliased && p.permissions.Denies(local)
}

// targets are the subjects to which an API request has the server publish later on, by what its body says.
func targets(to, body []byte) (list []string) {
	if len(body) == 0 || !bytes.HasPrefix(to, []byte("$JS.")) {
		return nil
	}
	local, _ := jsapi.AppendLocal(nil, to)
	if len(local) == 0 {
		local = to
	}
	call, isAPI := bytes.CutPrefix(local, []byte("$JS.API."))
	for _, read := range [...]string{"DIRECT.GET.", "CONSUMER.MSG.NEXT.", "STREAM.MSG.GET."} {
		isAPI = isAPI && !bytes.HasPrefix(call, []byte(read))
	}
	if !isAPI {
		return nil
	}
	var request struct {
		Deliver string `json:"deliver_subject"` // of a snapshot
		Config  struct {
			Deliver  string            `json:"deliver_subject"`
			Metadata map[string]string `json:"metadata"`
			publishing
		} `json:"config"`
		publishing
	}
	// As jsapi.Decode reads a body: it may hold several values, of which later ones overwrite what they name. The API refuses what can
	// not be read; as much as can is looked at here all the same.
	decoder := json.NewDecoder(bytes.NewReader(body))
	for mistyped := (*json.UnmarshalTypeError)(nil); ; {
		if err := decoder.Decode(&request); err != nil && !errors.As(err, &mistyped) {
			break
		}
	}
	for _, target := range [...]string{request.Deliver, request.Config.Deliver, request.Config.Metadata[jsapi.MetadataDeadLetter]} {
		if target != "" {
			list = append(list, target)
		}
	}
	return request.Config.targets(request.publishing.targets(list))
}

// publishing is what a configuration of a stream has the server publish.
type publishing struct {
	Republish struct {
		Destination string `json:"dest"`
	} `json:"republish"`
	Mirror  origin   `json:"mirror"`
	Sources []origin `json:"sources"`
}

// origin is a stream that is copied, of another account or domain if it has the prefix of an API.
type origin struct {
	Name     string `json:"name"`
	External struct {
		API     string `json:"api"`
		Deliver string `json:"deliver"`
	} `json:"external"`
}

func (p *publishing) targets(list []string) []string {
	if to := p.Republish.Destination; to != "" {
		list = append(list, subject.DestinationPattern(to))
	}
	for _, o := range append(p.Sources, p.Mirror) {
		if api := strings.TrimSuffix(o.External.API, "."); api != "" {
			list = append(list, api+".CONSUMER.CREATE."+o.Name+".>")
		}
		// The prefix may belong to this account: the domain that is asked can be our own.
		if deliver := strings.TrimSuffix(o.External.Deliver, "."); deliver != "" {
			list = append(list, deliver+".*")
		}
	}
	return list
}

// mayPublish reports whether permissions and reserved prefixes allow the subject.
func (p *policy) mayPublish(to []byte) bool {
	if (to[0] == '_' || to[0] == '$') && reserved(to, p.system) {
		return false
	}
	if p.permissions == nil {
		return true
	}
	if to[0] == '$' && p.deniedByDomain(to) {
		return false
	}
	return p.permissions.MayPublish(to) || p.replies != nil && p.replies.Spend(to, p.host.Now().Mono)
}

// denies reports whether a subject is reserved or matches a deny rule for publishing, whatever the allow rules say.
func (p *policy) denies(to []byte) bool {
	return reserved(to, p.system) || p.permissions != nil && (p.permissions.Denies(to) || p.deniedByDomain(to))
}

// mayShow reports whether a leaf node may send a message to one subject that shows another. A stream that captures the message stores it
// under the shown subject, which therefore needs permission too.
func (p *policy) mayShow(to, shown []byte) bool {
	if subject.Valid(shown) && (p.permissions == nil || p.mayCause(shown)) {
		return true
	}
	return !p.table.Captured(to)
}
