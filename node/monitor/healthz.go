package monitor

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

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
	metaOnly, startup         bool

	needsRemotes, needsOperators bool
}

// PublicHealth answers /healthz for anybody: with the status, and without the reason for it. It reports false for a question about an
// account, a stream or a consumer, because even the status would tell which of them exist.
func PublicHealth(query url.Values, source Source) (Answer, bool) {
	if query.Get("account")+query.Get("stream")+query.Get("consumer") != "" {
		return Answer{}, false
	}
	query = maps.Clone(query)
	query.Del("details")

	code, status := Handle("/healthz", query, source).Status, "unavailable"
	switch code {
	case statusOK:
		status = "ok"
	case statusBadRequest:
		status = "error"
	}
	return Answer{Status: code, ContentType: "application/json", Body: fmt.Appendf(nil, `{"status":%q}`, status)}, true
}

// Health is the outcome of /healthz without parameters.
type Health struct {
	// Reason says why the check fails, without the remedy. It is "" for a healthy server.
	Reason string
	// Waiting is set if the check fails only because groups have no leader. The cause then lies with other servers or with the routes.
	Waiting bool
}

// CheckHealth makes the checks of /healthz. Of several reasons, it prefers one that lies with this server.
func CheckHealth(source Source) Health {
	failed := (&healthQuery{details: true}).run(source).Errors
	if len(failed) == 0 {
		return Health{}
	}
	own := slices.IndexFunc(failed, func(e healthError) bool { return e.Kind != ProblemNoLeader })
	reason, _, _ := strings.Cut(failed[max(own, 0)].Error, "; ")
	return Health{Reason: reason, Waiting: own < 0}
}

// healthz validates the parameters, checks that JetStream is ready, and then checks the named account, stream or consumer.
func (r *request) healthz() Answer {
	q := queryParser{query: r.query}
	h := healthQuery{account: r.query.Get("account"), stream: r.query.Get("stream"), consumer: r.query.Get("consumer")}
	h.details, h.serverOnly = q.boolean("details"), q.boolean("js-server-only")
	h.enabledOnly = q.boolean("js-enabled-only")
	h.enabledOnly = q.boolean("js-enabled") || h.enabledOnly
	h.metaOnly = q.boolean("js-meta-only")
	h.startup = q.boolean("startup")
	h.needsRemotes, h.needsOperators = q.boolean("leaf-remotes-connected"), q.boolean("operators-valid")
	if q.err != nil {
		return text(statusBadRequest, q.err.Error())
	}
	return h.run(r.source).answer(h.details)
}

// run makes the checks that the query selects.
func (h *healthQuery) run(source Source) *healthz {
	doc := &healthz{Status: "ok", code: statusOK}
	server := source.Server()
	var unconnected []string
	if h.needsRemotes && server.UnconnectedRemotes != nil {
		unconnected = server.UnconnectedRemotes()
	}
	switch {
	case h.account == "" && h.stream != "":
		doc.fail(statusBadRequest, healthError{Type: healthBadRequest, Error: errNoAccount.Error()})
	case h.stream == "" && h.consumer != "":
		doc.fail(statusBadRequest, healthError{Type: healthBadRequest, Error: errNoStream.Error()})
	case server.Closing:
		doc.report(healthConnection, server.stoppingFault())
	case server.Excluded != "" && !h.enabledOnly:
		// Readiness probes must fail, or clients get a server whose messages reach no other. Liveness probes must not: no restart helps.
		doc.report(healthConnection, faultIf(ProblemExcluded, server.Excluded))
	case server.Refusal != "" && h.serverOnly && !h.enabledOnly:
		doc.report(healthConnection, faultIf(server.RefusalKind, server.Refusal))
	case len(unconnected) > 0:
		for _, reason := range unconnected {
			doc.fail(statusUnavailable, healthError{Type: healthConnection, Error: reason})
		}
	case h.needsOperators && server.InvalidOperators != "":
		doc.fail(statusUnavailable, healthError{Type: healthConnection, Error: server.InvalidOperators})
	case h.startup:
		snapshot := source.Snapshot(Want{Streams: true, UnhealthyOnly: true, Recovering: true, FirstOnly: !h.details})
		doc.report(healthJetStream, snapshot.startupFaults(&server))
	case !h.serverOnly && !h.enabledOnly:
		want := Want{Streams: true, Consumers: h.consumer != "", Account: h.account, UnhealthyOnly: h.account == ""}
		// Only the first problem is shown. Describing all would slow down the very catching up that the probe waits for.
		want.FirstOnly = want.UnhealthyOnly && !h.details
		snapshot := source.Snapshot(want)
		if snapshot.JetStream != nil {
			doc.check(&snapshot, h)
		}
	}
	return doc
}

// check reports streams that are unavailable or behind the rest of the cluster.
func (d *healthz) check(s *Snapshot, q *healthQuery) {
	// With a fault of the disk or the catalog, those of the streams are only consequences.
	if causes := append(s.diskFault(), s.catalogFault()...); len(causes) > 0 {
		d.report(healthJetStream, causes[:1])
		return
	}
	if s.Cluster != nil && q.metaOnly {
		return
	}

	j := s.JetStream
	ofOtherStream := func(f fault) bool { return q.stream != "" && f.stream != "" && f.stream != q.stream }
	d.report(healthJetStream, slices.DeleteFunc(j.recoveryFaults(), ofOtherStream))

	switch {
	case q.account == "":
		d.report(healthJetStream, append(j.replicaFaults(), s.clockFault()...))
	case j.Recovering == 0:
		// Only now: without a current catalog, and during recovery, a stream that is not found may well exist.
		d.checkNamed(j, q)
	}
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
		d.report(healthStream, s.fault(account.Name))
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

// report records faults. errorType is for those that concern no stream.
func (d *healthz) report(errorType string, faults []fault) {
	for _, f := range faults {
		e := healthError{Type: errorType, Account: f.account, Stream: f.stream, Error: f.heading + f.text, Kind: f.kind}
		if f.stream != "" {
			e.Type = healthStream
		}
		d.fail(statusUnavailable, e)
	}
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
