package console

import (
	"encoding/json"
	"slices"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Report is one server's part of a page. Servers of different releases exchange it, so fields are only ever added.
type Report struct {
	Server  Server `json:"server"`
	Cluster string `json:"cluster,omitempty"`
	// Members are the servers of the cluster as this one knows them, itself included.
	Members  []monitor.ServerVersions `json:"members,omitempty"`
	Problems []monitor.Problem        `json:"problems,omitempty"`
	// ProblemsTotal includes those that were left out.
	ProblemsTotal int `json:"problems_total,omitempty"`
	Rows
	// PageRows is the length at which the lists were cut.
	PageRows int `json:"page_rows,omitempty"`
	// Unserved counts those of StreamsTotal that the server knows only from the catalog, as the others do.
	Unserved int     `json:"unserved,omitempty"`
	Detail   *Detail `json:"detail,omitempty"`
	Plots    []Plot  `json:"plots,omitempty"`

	Availability Availability `json:"availability,omitzero"`
	Sets         streamSets   `json:"sets,omitempty"`
	Leaders      leaders      `json:"leaders,omitempty"`

	// way is how the report has come here.
	way way
	// placement is not sent: every server has the catalog.
	placement *jsapi.PlacementReport
	// unknownConsumers are not sent, or each replica would add them again.
	unknownConsumers []Consumer
}

// Rows are one page of each list of a selection, and the number of rows on all pages.
type Rows struct {
	Streams          []Stream     `json:"streams,omitempty"`
	Consumers        []Consumer   `json:"consumers,omitempty"`
	Accounts         []Account    `json:"accounts,omitempty"`
	Connections      []Connection `json:"connections,omitempty"`
	Sessions         []Session    `json:"sessions,omitempty"`
	StreamsTotal     int          `json:"streams_total"`
	ConsumersTotal   int          `json:"consumers_total"`
	AccountsTotal    int          `json:"accounts_total"`
	ConnectionsTotal int          `json:"connections_total"`
	SessionsTotal    int          `json:"sessions_total"`
}

// Detail is what the page of an object has beyond the object's row.
type Detail struct {
	// Config and State have the field names of the JetStream API or of the configuration file. State is nil if no leader serves the object.
	Config json.RawMessage `json:"config,omitempty"`
	State  json.RawMessage `json:"state,omitempty"`
	Limits []Limit         `json:"limits,omitempty"`
	// Why explains whether a consumer delivers.
	Why      *Explanation `json:"why,omitempty"`
	Commands []Command    `json:"commands,omitempty"`
}

// Limit is the use of something that can run out.
type Limit struct {
	Name string `json:"name"`
	// Option sets it.
	Option string `json:"option"`
	Used   uint64 `json:"used"`
	// Max is negative without a limit.
	Max int64 `json:"max"`
	// Unit is "bytes", or empty for a count.
	Unit string `json:"unit,omitempty"`
}

const inBytes = "bytes"

// positive returns Limit.Max for an option at which 0 means no limit.
func positive[T int | int64](option T) int64 {
	if option <= 0 {
		return -1
	}
	return int64(option)
}

// configBytesMax bounds a configuration in a Report. A stream can have megabytes of subjects.
const configBytesMax = 128 << 10

func document(value any) json.RawMessage {
	text, err := json.Marshal(jsapi.Spelled(value))
	if err != nil || len(text) > configBytesMax {
		return json.RawMessage(`{"not shown": "too large for this page; the first command below prints it"}`)
	}
	return text
}

// report returns this server's part of a page.
func (c *Console) report(s *selection) *Report {
	if s.View == newestView {
		return c.newestValues()
	}

	v := c.currentInventory()
	if s.View == leadersView {
		return &Report{Server: Server{Name: v.server.Name}, Leaders: v.leadersOf(s.Doubted)}
	}

	r := &Report{Server: v.server, Cluster: v.cluster, Members: v.members, placement: v.placement, PageRows: s.rows, Sets: streamSets{}}
	r.Availability = v.availability(s, r.Sets)

	switch s.View {
	case overview:
		r.addStreams(v.streams, s)
		r.addConsumers(v, s)
		r.Plots = c.history.plots(object{}, v.server.Name)
	case streamsView:
		r.addStreams(v.streams, s)
	case consumersView:
		r.addConsumers(v, s)
	case accountsView:
		r.Accounts, r.AccountsTotal, _ = page(v.accounts, s)
	case connectionsView:
		r.Connections, r.ConnectionsTotal, _ = page(c.connections.get(c.env.Now, c.listConnections), s)
	case leafsView:
		r.Connections, r.ConnectionsTotal, _ = page(c.leafs.get(c.env.Now, c.listLeafs), s)
		r.addSessions(c.leafQueues.get(c.env.Now, c.listLeafQueues), s)
	case sessionsView:
		r.addSessions(c.sessions.get(c.env.Now, c.listSessions), s)
	case flowView:
		r.addFlow(v, s)
	case serverView:
		r.addStreams(v.streams, s)
		if s.Server == v.server.Name {
			r.Detail = v.serverDetail
			r.Plots = c.history.plots(object{}, v.server.Name)
		}
	case accountView:
		r.addStreams(v.streams, s)
		r.Accounts, r.AccountsTotal, _ = page(v.accounts, s)
		if len(r.Accounts) == 1 {
			r.Detail = r.Accounts[0].detail()
			r.Plots = c.history.plots(object{account: s.Account}, v.server.Name)
		}
	case streamView:
		r.addFlow(v, s)
		r.addConsumers(v, s)
		if stream := v.stream(s.Account, s.Stream); stream != nil {
			r.Detail = stream.detail()
		}
	case consumerView:
		r.addConsumers(v, s)
		if len(r.Consumers) == 1 {
			r.Detail, s.deadLetter = r.Consumers[0].detail(), r.Consumers[0].DeadLetter
		}
	}

	problems := groupProblems(v.problems, s)
	r.Problems, r.ProblemsTotal = selectProblems(problems, s), len(problems)
	r.Sets.addLeaderless(v.problems, s)

	// Every replica has the history, so that it outlasts a change of leader, but only the leader sends it.
	if s.Stream != "" && r.Detail != nil && r.Detail.State != nil {
		r.Plots = c.history.plots(object{s.Account, s.Stream, s.Consumer}, v.server.Name)
	}
	return r
}

// newestValues answers newestView, without the cost of an inventory.
func (c *Console) newestValues() *Report {
	server := c.env.Source.Server()
	plots := c.history.plots(object{}, server.Name)
	for i, p := range plots {
		plots[i].Values = p.Values[max(len(p.Values)-1, 0):]
	}
	return &Report{Server: Server{Name: server.Name, Console: listeningAt(server.HTTP)}, Plots: plots}
}

// addStreams adds those of the streams that no other server will report.
func (r *Report) addStreams(streams []Stream, s *selection) {
	own := make([]Stream, 0, len(streams))
	for i := range streams {
		stream := &streams[i]
		reportedElsewhere := stream.ledElsewhere != "" && !slices.Contains(s.silent, stream.ledElsewhere)
		if reportedElsewhere && stream.Name != s.Stream || !stream.selectedBy(s) {
			continue
		}
		own = append(own, *stream)
		if stream.Leader == "" {
			r.Unserved++
			r.Sets.add(unservedSet, stream.AccountID, stream.Name)
		}
	}
	r.Streams, r.StreamsTotal, _ = page(own, s)
}

func (r *Report) addConsumers(v *inventory, s *selection) {
	r.Consumers, r.ConsumersTotal, _ = page(v.consumers, s)
	r.unknownConsumers = v.unknownConsumers
}
