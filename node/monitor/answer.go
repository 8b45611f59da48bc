package monitor

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"weir/model/jsapi"
	"weir/spec/assert"
)

// Answer is a response to an HTTP request.
type Answer struct {
	// Status is the HTTP status.
	Status int
	// ContentType is the value of that header.
	ContentType string
	// Body belongs to the caller.
	Body []byte
	// Fault describes a recovered panic, for the log; empty if there was none.
	Fault string
}

// The HTTP statuses that answers have.
const (
	statusOK          = 200
	statusBadRequest  = 400
	statusNotFound    = 404
	statusFault       = 500
	statusUnavailable = 503
)

// Source yields the state of the server for one request.
type Source interface {
	// Server returns the description of the server.
	Server() Server
	// Snapshot returns the requested parts of the engine's current state.
	Snapshot(Want) Snapshot
}

// request is one monitoring request.
type request struct {
	query  url.Values
	source Source
}

// Paths returns the monitoring endpoints, relative to the base path.
func Paths() []string {
	return []string{"/varz", "/connz", "/subsz", "/subscriptionsz", "/jsz", "/healthz", "/routez", "/gatewayz",
		"/leafz", "/accountz", "/accstatz", "/raftz", "/ipqueuesz", "/stopz", "/placementz", "/problemz"}
}

// Handle serves one request. Unknown paths get status 404. A panic fails only this request, which is safe because monitoring changes no
// state.
func Handle(path string, query url.Values, source Source) (a Answer) {
	defer func() {
		if fault := recover(); fault != nil {
			a = text(statusFault, "internal error, see the log of the server\n")
			a.Fault = fmt.Sprintf("monitoring: %s?%s: %v", path, query.Encode(), fault)
		}
	}()
	return answer(path, query, source, func(body any) ([]byte, error) { return json.MarshalIndent(body, "", "  ") })
}

// answer is Handle without panic recovery.
func answer(path string, query url.Values, source Source, encode func(any) ([]byte, error)) Answer {
	r := &request{query: query, source: source}
	var body any
	var err error
	switch path {
	case "/varz":
		body = r.varz()
	case "/connz":
		body, err = r.connz()
	case "/subsz", "/subscriptionsz":
		body, err = r.subsz()
	case "/jsz":
		body, err = r.jsz()
		body = jsapi.Spelled(body)
	case "/healthz":
		return r.healthz()
	case "/problemz":
		body, err = r.problemz()
	case "/stopz":
		return r.stopz(encode)
	case "/placementz":
		cluster := source.Snapshot(Want{Placement: true}).Cluster
		if cluster == nil || cluster.Placement == nil {
			return text(statusNotFound, "this server is not a member of a JetStream cluster\n")
		}
		body = cluster.Placement
	case "/routez":
		body = r.routez()
	case "/gatewayz":
		body = r.gatewayz()
	case "/leafz":
		body = r.leafz()
	case "/accountz":
		body, err = r.accountz()
	case "/accstatz":
		body, err = r.accstatz()
	case "/ipqueuesz":
		body, err = r.ipqueuesz()
	case "/raftz":
		groups, refused := r.raftz()
		if groups == nil {
			return text(statusNotFound, refused)
		}
		body = groups
	default:
		return text(statusNotFound, "404 page not found\n")
	}
	if err != nil {
		return text(statusBadRequest, err.Error())
	}
	encoded, err := encode(body)
	assert.True(err == nil, "a document of plain fields encodes")
	return Answer{Status: statusOK, ContentType: "application/json", Body: encoded}
}

func text(status int, body string) Answer {
	return Answer{Status: status, ContentType: "text/plain; charset=utf-8", Body: []byte(body)}
}

// queryParser parses query parameters and keeps the first error.
type queryParser struct {
	query url.Values
	err   error
}

func (q *queryParser) fail(kind, name string, err error) {
	if q.err == nil {
		//lint:ignore ST1005 The text is known to scripts.
		q.err = fmt.Errorf("Error decoding %s for '%s': %w", kind, name, err)
	}
}

func (q *queryParser) boolean(name string) bool {
	value := q.query.Get(name)
	if value == "" {
		return false
	}
	on, err := strconv.ParseBool(value)
	if err != nil {
		q.fail("boolean", name, err)
	}
	return on
}

func (q *queryParser) integer(name string) int {
	value := q.query.Get(name)
	if value == "" {
		return 0
	}
	n, err := strconv.Atoi(value)
	if err != nil {
		q.fail("int", name, err)
	}
	return n
}

func (q *queryParser) unsigned(name string) uint64 {
	value := q.query.Get(name)
	if value == "" {
		return 0
	}
	n, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		q.fail("uint64", name, err)
	}
	return n
}

// pageDefault is how many entries a list has when the request sets no limit.
const pageDefault = 1024

// page reads offset and limit.
func (q *queryParser) page() (offset, limit int) {
	offset, limit = max(q.integer("offset"), 0), q.integer("limit")
	if limit <= 0 {
		limit = pageDefault
	}
	return offset, limit
}

// cut returns one page of a list. Offset and limit are non-negative but come from the request, so their sum could overflow.
func cut[T any](list []T, offset, limit int) []T {
	list = list[min(offset, len(list)):]
	return list[:min(limit, len(list))]
}

// uptime writes a duration as dashboards show it: 1y2d3h4m5s without leading zero units.
func uptime(nanos int64) string {
	total := max(nanos, 0) / 1e9
	minutes, hours, days := total/60, total/3600, total/86400
	var b strings.Builder
	if days >= 365 {
		fmt.Fprintf(&b, "%dy", days/365)
		days %= 365
		fmt.Fprintf(&b, "%dd", days)
	} else if days > 0 {
		fmt.Fprintf(&b, "%dd", days)
	}
	if total >= 3600 {
		fmt.Fprintf(&b, "%dh", hours%24)
	}
	if total >= 60 {
		fmt.Fprintf(&b, "%dm", minutes%60)
	}
	fmt.Fprintf(&b, "%ds", total%60)
	return b.String()
}

// Seconds writes nanoseconds as a JSON number of seconds, in as few digits as are exact.
func Seconds(nanos int64) json.Number {
	whole, rest := nanos/1e9, nanos%1e9
	if rest == 0 {
		return json.Number(strconv.FormatInt(whole, 10))
	}
	return json.Number(strings.TrimRight(fmt.Sprintf("%d.%09d", whole, rest), "0"))
}

var errStopSort = errors.New("sort by stop only valid on closed connections")
var errSubjectAlone = errors.New("filter by subject only valid with account filtering")
var errLongFilter = errors.New("filter by subject is too long")
var errReasonSort = errors.New("sort by reason only valid on closed connections")
