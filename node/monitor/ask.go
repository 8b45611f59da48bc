package monitor

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/spec/assert"
)

// Question is a monitoring request that arrives on $SYS.
type Question struct {
	// What is one of Questions.
	What string
	// Body is a JSON object with server filters and the endpoint's options.
	Body []byte
	// Account restricts the response to one account, unless it is empty.
	Account string
}

// Reply is the answer to a Question: Data, or an error.
type Reply struct {
	// Data is a JSON document: null if the request failed, nil if it could not be parsed.
	Data []byte
	// Code and Error describe a failure. Code is 0 on success.
	Code  int
	Error string
	// Fault describes a recovered panic, for the log; empty if there was none.
	Fault string
}

// Fields returns the members of the JSON object that answers the question, apart from the description of the server; see Signed.
func (r *Reply) Fields(q *Question) []byte {
	switch {
	case r.Code != 0:
		fields := jsapi.AppendJSON([]byte(`"error":`), &jsapi.Error{Code: r.Code, Description: r.Error})
		if r.Data == nil {
			return fields
		}
		return slices.Concat([]byte(`"data":`), r.Data, []byte(","), fields)
	case q.What == "STATSZ":
		return slices.Concat([]byte(`"statsz":`), r.Data)
	}
	return slices.Concat([]byte(`"data":`), r.Data)
}

// Signed returns a JSON object with the description of a server and further members. An encoder would scan them again, which takes
// several times as long as encoding them did.
func Signed(server, fields []byte) []byte {
	return slices.Concat([]byte(`{"server":`), server, []byte(","), fields, []byte("}"))
}

// Busy is the reply to a question that cannot be queued.
func Busy() Reply { return Reply{Code: codeBusy, Error: "too many monitoring requests are waiting"} }

// The codes of errors in replies.
const (
	codeBadBody = 400
	codeBusy    = 429
	codeFailed  = 500
)

// paths maps Question.What to the HTTP endpoint.
var paths = map[string]string{
	"VARZ": "/varz", "CONNZ": "/connz", "SUBSZ": "/subsz", "JSZ": "/jsz", "HEALTHZ": "/healthz", "ROUTEZ": "/routez",
	"GATEWAYZ": "/gatewayz", "LEAFZ": "/leafz", "ACCOUNTZ": "/accountz", "STATZ": "/accstatz", "INFO": "/accountz", "STATSZ": "",
	"RAFTZ": "/raftz", "IPQUEUESZ": "/ipqueuesz",
}

// Questions returns the valid values of Question.What, sorted.
func Questions() []string { return slices.Sorted(maps.Keys(paths)) }

// MatchesFilters reports whether a request on $SYS is for this server, by the filters in its body.
func MatchesFilters(body []byte, source Source) (bool, error) {
	var f filters
	if len(body) > 0 {
		if err := json.Unmarshal(body, &f); err != nil {
			return false, err
		}
	}
	return f.match(source), nil
}

// filters selects the servers that respond. All fields that are set must match.
type filters struct {
	Name    string   `json:"server_name"`
	Cluster string   `json:"cluster"`
	Host    string   `json:"host"`
	Exact   bool     `json:"exact_match"`
	Tags    []string `json:"tags"`
	Domain  string   `json:"domain"`
}

// match reports whether the filters select this server.
func (f *filters) match(source Source) bool {
	s := source.Server()
	matches := func(have, want string) bool {
		return want == "" || have == want || !f.Exact && strings.Contains(have, want)
	}
	for _, tag := range f.Tags {
		if !slices.Contains(s.Tags, tag) {
			return false
		}
	}
	domain, cluster := "", ""
	if f.Domain != "" || f.Cluster != "" { // even the least snapshot visits every account
		now := source.Snapshot(Want{})
		if now.JetStream != nil {
			domain = now.JetStream.Domain
		}
		if now.Cluster != nil {
			cluster = now.Cluster.Name
		}
	}
	return matches(s.Name, f.Name) && matches(s.Host, f.Host) && matches(cluster, f.Cluster) && (f.Domain == "" || f.Domain == domain)
}

// Ask serves a request on $SYS. It returns false if this server must not respond. A panic fails only this request.
func Ask(q Question, source Source) (r Reply, meant bool) {
	defer func() {
		if fault := recover(); fault != nil {
			r, meant = failed("internal error, see the log of the server"), true
			r.Fault = fmt.Sprintf("monitoring: %s %.1000q: %v", q.What, q.Body, fault)
		}
	}()
	return ask(q, source)
}

// ask is Ask without panic recovery.
func ask(q Question, source Source) (Reply, bool) {
	query, meant, err := q.query(source)
	switch {
	case err != nil:
		return Reply{Code: codeBadBody, Error: err.Error()}, true
	case !meant:
		return Reply{}, false
	case q.What == "STATSZ":
		data, err := json.Marshal((&request{query: query, source: source}).statsz())
		assert.True(err == nil, "a document of plain fields encodes")
		return Reply{Data: data}, true
	}
	path, known := paths[q.What]
	assert.True(known, "a question is one of those that there are")
	a := answer(path, query, source, json.Marshal)
	if q.What == "HEALTHZ" && a.ContentType == "application/json" {
		return Reply{Data: withStatus(a)}, true
	}
	if a.Status != statusOK {
		if q.What == "RAFTZ" { // nats-server reports an unknown group this way
			return Reply{Data: []byte("{}")}, true
		}
		if string(a.Body) == errNotLeader.Error() {
			return Reply{}, false // only the leader responds
		}
		return failed(string(a.Body)), true
	}
	return q.part(a.Body, source), true
}

// part extracts the requested account from a JSZ or INFO document, and returns other documents whole.
func (q *Question) part(body []byte, source Source) Reply {
	var doc struct {
		JetStream []json.RawMessage `json:"account_details"`
		Account   json.RawMessage   `json:"account_detail"`
	}
	if q.Account == "" || q.What != "JSZ" && q.What != "INFO" {
		return Reply{Data: body}
	}
	err := json.Unmarshal(body, &doc)
	assert.True(err == nil, "a document is JSON")
	switch {
	case q.What == "INFO":
		return Reply{Data: doc.Account}
	case len(doc.JetStream) == 1:
		return Reply{Data: doc.JetStream[0]}
	}
	if slices.ContainsFunc(source.Snapshot(Want{}).Tenants, func(t Tenant) bool { return t.Name == q.Account }) {
		return failed(fmt.Sprintf("account %q not jetstream enabled", q.Account))
	}
	return failed(fmt.Sprintf("account %q not found", q.Account))
}

func failed(text string) Reply { return Reply{Data: []byte("null"), Code: codeFailed, Error: text} }

// query converts the body to HTTP query parameters, and evaluates its filters.
func (q *Question) query(source Source) (query url.Values, meant bool, err error) {
	query = url.Values{}
	var f filters
	if len(q.Body) > 0 {
		var members map[string]any
		if err := json.Unmarshal(q.Body, &f); err != nil {
			return nil, false, err
		}
		d := json.NewDecoder(bytes.NewReader(q.Body))
		d.UseNumber()
		if err := d.Decode(&members); err != nil {
			return nil, false, err
		}
		for _, name := range slices.Sorted(maps.Keys(members)) {
			for _, text := range texts(members[name]) {
				q.translate(query, name, text)
			}
		}
	}
	if q.Account != "" {
		query["acc"] = []string{q.Account}
	}
	return query, f.match(source), nil
}

// texts converts a JSON value to query parameter values.
func texts(value any) []string {
	switch v := value.(type) {
	case string:
		return []string{v}
	case bool:
		if v {
			return []string{"true"}
		}
	case json.Number:
		return []string{v.String()}
	case []any:
		var list []string
		for _, element := range v {
			list = append(list, texts(element)...)
		}
		return list
	}
	return nil
}

// translate adds a member of the body to the query, under its HTTP parameter name.
func (q *Question) translate(query url.Values, name, text string) {
	switch name {
	case "account", "accounts":
		if name == "account" && q.What != "HEALTHZ" || q.What == "STATZ" {
			name = "acc"
		}
	case "subscriptions":
		name = "subs"
	case "subscriptions_detail":
		name, text = "subs", "detail"
	case "consumer":
		if q.What == "JSZ" {
			name = "consumers"
		}
	case "state":
		if state := map[string]string{"0": "open", "1": "closed", "2": "any"}[text]; state != "" {
			text = state
		}
	case "include_unused":
		name = "unused"
	case "leader_only", "stream_leader_only", "direct_consumer":
		name = strings.ReplaceAll(name, "_", "-")
	}
	if name == "acc" {
		query.Add(name, text)
		return
	}
	query.Set(name, text)
}

// withStatus adds the HTTP status to the document of a probe.
func withStatus(a Answer) []byte {
	var doc struct {
		Status string        `json:"status"`
		Code   int           `json:"status_code,omitempty"`
		Error  string        `json:"error,omitempty"`
		Errors []healthError `json:"errors,omitempty"`
	}
	err := json.Unmarshal(a.Body, &doc)
	doc.Code = a.Status
	data, encodeErr := json.Marshal(&doc)
	assert.True(err == nil && encodeErr == nil, "a document that was encoded can be decoded")
	return data
}
