package monitor

import (
	"cmp"
	"encoding/json"
	"fmt"

	"weir/spec/assert"
)

// healthz is the document of /healthz.
type healthz struct {
	Status string        `json:"status"`
	Error  string        `json:"error,omitempty"`
	Kind   ProblemKind   `json:"kind,omitempty"`
	Errors []healthError `json:"errors,omitempty"`
	code   int
}

type healthError struct {
	Type     string `json:"type"`
	Account  string `json:"account,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Consumer string `json:"consumer,omitempty"`
	Error    string `json:"error"`
	// Kind is Weir's own. It is empty if the request is at fault, names what does not exist, or asks for an optional check.
	Kind ProblemKind `json:"kind,omitempty"`
}

// The types of health errors, as in nats-server.
const (
	healthBadRequest = "BAD_REQUEST"
	healthConnection = "CONNECTION"
	healthJetStream  = "JETSTREAM"
	healthAccount    = "ACCOUNT"
	healthStream     = "STREAM"
	healthConsumer   = "CONSUMER"
)

// healthQuery holds the parameters of /healthz.
type healthQuery struct {
	account, stream, consumer string
	details                   bool
	serverOnly, enabledOnly   bool
	metaOnly                  bool
}

// healthz validates the parameters, checks that JetStream is ready, and then checks the named account, stream or consumer.
func (r *request) healthz() Answer {
	q := queryParser{query: r.query}
	h := healthQuery{account: r.query.Get("account"), stream: r.query.Get("stream"), consumer: r.query.Get("consumer")}
	h.details, h.serverOnly = q.boolean("details"), q.boolean("js-server-only")
	h.enabledOnly = q.boolean("js-enabled-only")
	h.enabledOnly = q.boolean("js-enabled") || h.enabledOnly
	h.metaOnly = q.boolean("js-meta-only")
	needsRemotes, needsOperators := q.boolean("leaf-remotes-connected"), q.boolean("operators-valid")
	if q.err != nil {
		return text(statusBadRequest, q.err.Error())
	}
	doc := healthz{Status: "ok", code: statusOK}
	server := r.source.Server()
	var unconnected []string
	if needsRemotes && server.UnconnectedRemotes != nil {
		unconnected = server.UnconnectedRemotes()
	}
	switch {
	case h.account == "" && h.stream != "":
		doc.fail(statusBadRequest, healthError{Type: healthBadRequest, Error: errNoAccount.Error()})
	case h.stream == "" && h.consumer != "":
		doc.fail(statusBadRequest, healthError{Type: healthBadRequest, Error: errNoStream.Error()})
	case server.Closing:
		doc.unavailable(ProblemStopping, healthError{Type: healthConnection, Error: "the server is shutting down and accepts no new clients"})
	case server.Excluded != "" && !h.enabledOnly:
		// Readiness probes must fail, or clients get a server whose messages reach no other. Liveness probes must not: no restart helps.
		doc.unavailable(ProblemExcluded, healthError{Type: healthConnection, Error: server.Excluded})
	case server.Refusal != "" && h.serverOnly && !h.enabledOnly:
		doc.unavailable(server.RefusalKind, healthError{Type: healthConnection, Error: server.Refusal})
	case len(unconnected) > 0:
		for _, reason := range unconnected {
			doc.unavailable("", healthError{Type: healthConnection, Error: reason})
		}
	case needsOperators && server.InvalidOperators != "":
		doc.unavailable("", healthError{Type: healthConnection, Error: server.InvalidOperators})
	case !h.serverOnly && !h.enabledOnly:
		want := Want{Streams: true, Consumers: h.consumer != "", Account: h.account, UnhealthyOnly: h.account == ""}
		// Only the first problem is shown. Describing all would slow down the very catching up that the probe waits for.
		want.FirstOnly = want.UnhealthyOnly && !h.details
		snapshot := r.source.Snapshot(want)
		if snapshot.JetStream != nil {
			doc.check(&snapshot, &h)
		}
	}
	return doc.answer(h.details)
}

// check reports streams that are unavailable or behind the rest of the cluster.
func (d *healthz) check(s *Snapshot, q *healthQuery) {
	j := s.JetStream
	switch {
	case j.Failure != "":
		d.unavailable(ProblemDiskFailed.unlessFull(j.DiskFull), healthError{Type: healthJetStream, Error: "JetStream meta layer write error: " + j.Failure})
		return
	case j.Stall != "":
		d.unavailable(ProblemDiskStalled, healthError{Type: healthJetStream, Error: "JetStream disk has stalled: " + j.Stall})
		return
	case s.Cluster != nil && (!d.checkMeta(s.Cluster.Meta) || q.metaOnly):
		return
	}
	if j.Recovering > 0 {
		d.unavailable(ProblemCatchingUp, healthError{Type: healthJetStream, Error: "JetStream is still recovering meta layer"})
	}
	if o := j.Unreplaced; o != nil && (q.stream == "" || q.stream == o.Stream) {
		d.unavailable(ProblemCatchingUp, healthError{
			Type: healthStream, Account: o.Account, Stream: o.Stream,
			Error: fmt.Sprintf("JetStream stream '%s > %s' is not current: %s", o.Account, o.Stream, o.Failure),
		})
	}
	for _, o := range j.Orphans {
		if q.stream == "" || q.stream == o.Stream {
			d.unavailable(ProblemUnknownAccount, healthError{
				Type: healthStream, Account: o.Account, Stream: o.Stream,
				Error: fmt.Sprintf("JetStream stream '%s > %s' could not be recovered: %s", o.Account, o.Stream, o.Failure),
			})
		}
	}
	if q.account != "" {
		// Only now: without a current catalog, and during recovery, a stream that is not found may well exist.
		if j.Recovering == 0 {
			d.checkNamed(j, q)
		}
		return
	}
	for i := range j.Accounts {
		for k := range j.Accounts[i].Streams {
			d.checkStream(j.Accounts[i].Name, &j.Accounts[i].Streams[k])
		}
	}
	if s.Cluster != nil && s.Cluster.Clock != "" {
		d.unavailable(ProblemClock, healthError{Type: healthJetStream, Error: s.Cluster.Clock})
	}
}

// checkMeta checks the catalog's Raft group.
func (d *healthz) checkMeta(m *MetaGroup) bool {
	var kind ProblemKind
	var reason string
	switch {
	case m == nil:
		kind = ProblemNoLeader
		reason = "JetStream meta layer is not running"
	case m.Split != "":
		kind = ProblemSplit
		reason = "JetStream is split: " + m.Split
	case m.Removed:
		kind = ProblemRemoved
		reason = "this server was removed from the JetStream cluster"
	case m.Leader == "":
		kind = ProblemNoLeader
		reason = "JetStream has not established contact with a meta leader"
	case m.Behind != "":
		kind = cmp.Or(m.BehindKind, ProblemCatchingUp)
		reason = "JetStream is not current with the meta leader: " + m.Behind
	case m.Unsaved != "":
		kind = ProblemCheckpointFailed.unlessFull(m.DiskFull)
		reason = "JetStream meta layer write error: " + m.Unsaved
	default:
		return true
	}
	d.unavailable(kind, healthError{Type: healthJetStream, Error: reason})
	return false
}

func (d *healthz) checkStream(account string, s *Stream) {
	var kind ProblemKind
	var text string
	switch {
	case s.Failure != "":
		kind = ProblemDamaged
		text = fmt.Sprintf("JetStream stream '%s > %s' could not be recovered: %s", account, s.Info.Config.Name, s.Failure)
	case s.Damage != "":
		kind = ProblemDamaged
		text = fmt.Sprintf("JetStream stream '%s > %s' has damaged data: %s", account, s.Info.Config.Name, s.Damage)
	case s.Unsaved != "":
		kind = ProblemCheckpointFailed.unlessFull(s.DiskFull)
		text = fmt.Sprintf("JetStream stream '%s > %s' write error: %s", account, s.Info.Config.Name, s.Unsaved)
	case s.Behind != "":
		kind = cmp.Or(s.BehindKind, ProblemCatchingUp)
		text = fmt.Sprintf("JetStream stream '%s > %s' is not current: %s", account, s.Info.Config.Name, s.Behind)
	default:
		return
	}
	d.unavailable(kind, healthError{Type: healthStream, Account: account, Stream: s.Info.Config.Name, Error: text})
}

// checkNamed checks one account, stream or consumer.
func (d *healthz) checkNamed(j *JetStream, q *healthQuery) {
	var account *Account
	for i := range j.Accounts {
		if j.Accounts[i].Name == q.account {
			account = &j.Accounts[i]
		}
	}
	if account == nil {
		d.fail(statusNotFound, healthError{
			Type: healthAccount, Account: q.account, Error: fmt.Sprintf("JetStream account %q not found", q.account),
		})
		return
	}
	found := false
	for i := range account.Streams {
		s := &account.Streams[i]
		if q.stream != "" && s.Info.Config.Name != q.stream {
			continue
		}
		found = true
		d.checkStream(account.Name, s)
		if q.consumer != "" && !s.has(q.consumer) {
			d.fail(statusNotFound, healthError{
				Type: healthConsumer, Account: q.account, Stream: q.stream, Consumer: q.consumer,
				Error: fmt.Sprintf("JetStream consumer %q not found for stream %q on account %q", q.consumer, q.stream, q.account),
			})
		}
	}
	if q.stream != "" && !found {
		d.fail(statusNotFound, healthError{
			Type: healthStream, Account: q.account, Stream: q.stream,
			Error: fmt.Sprintf("JetStream stream %q not found on account %q", q.stream, q.account),
		})
	}
}

func (s *Stream) has(consumer string) bool {
	for i := range s.Consumers {
		if s.Consumers[i].Name == consumer {
			return true
		}
	}
	return false
}

// unavailable records a problem of the server.
func (d *healthz) unavailable(kind ProblemKind, e healthError) {
	e.Kind = kind
	d.fail(statusUnavailable, e)
}

// fail records an error. The first one determines the HTTP status.
func (d *healthz) fail(code int, e healthError) {
	if len(d.Errors) == 0 {
		d.code = code
	}
	d.Errors = append(d.Errors, e)
}

// answer encodes the result. Without details it reports only the first error.
func (d *healthz) answer(details bool) Answer {
	if len(d.Errors) > 0 {
		d.Status = "unavailable"
		if d.code == statusBadRequest || details {
			d.Status = "error"
		}
		if !details {
			d.Error = d.Errors[0].Error
			d.Kind = d.Errors[0].Kind
			d.Errors = nil
		}
	}
	body, err := json.Marshal(d)
	assert.True(err == nil, "a document of plain fields encodes")
	return Answer{Status: d.code, ContentType: "application/json", Body: body}
}
