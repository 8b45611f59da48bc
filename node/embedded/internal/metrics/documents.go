package metrics

import (
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// The exporter has a metric for each number in the documents of the monitoring port, and for some texts. So new fields have metrics at
// once.

// document is a document on its way to metrics.
type document struct {
	out    chan<- prometheus.Metric
	id     string // of the server
	prefix string // of the names
}

// skipped are fields without a metric, shownTexts texts that have one.
var (
	skipped = []string{
		"leaf", "trusted_operators_claim", "cluster_tls_timeout", "cluster_cluster_port", "cluster_auth_timeout", "gateway_port",
		"gateway_auth_timeout", "gateway_tls_timeout", "gateway_connect_retries", "weir",
	}
	shownTexts = []string{"server_id", "server_name", "version", "domain", "leader", "name", "start", "config_load_time"}
)

// flatten makes metrics of the fields, whose names follow those of the objects that they are in.
func (d document) flatten(fields map[string]any, within string) {
	for key, value := range fields {
		name := metricName(within + "_" + key)
		if slices.Contains(skipped, name) {
			continue
		}
		full := d.prefix + "_" + name
		switch v := value.(type) {
		case float64:
			newFamily(full, name, "server_id").emit(d.out, v, d.id)
		case map[string]any:
			d.flatten(v, name)
		case string:
			if !slices.Contains(shownTexts, key) {
				continue
			}
			if t, err := time.Parse(time.RFC3339Nano, v); err == nil {
				newFamily(full, name, "server_id").emit(d.out, number(t.UnixMilli()), d.id)
			} else {
				newFamily(full, name, "server_id", "value").emit(d.out, 1, d.id, v)
			}
		}
	}
}

// metricName writes a path of keys as a part of a name.
func metricName(path string) string {
	parts := strings.FieldsFunc(path, func(r rune) bool { return r == '_' || r == '/' })
	return strings.Join(parts, "_")
}

// document returns the fields of a document; nil when there is none.
func (s *scrape) document(path string, query url.Values) map[string]any {
	var fields map[string]any
	if json.Unmarshal(s.answer(path, query).Body, &fields) != nil {
		return nil // an error is text
	}
	return fields
}

// rows returns the objects in a list of a document.
func rows(fields map[string]any, list string) (objects []map[string]any) {
	all, _ := fields[list].([]any)
	for _, one := range all {
		if object, ok := one.(map[string]any); ok {
			objects = append(objects, object)
		}
	}
	return objects
}

func text(object map[string]any, key string) string {
	switch v := object[key].(type) {
	case string:
		return v
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return ""
}

func value(object map[string]any, path ...string) float64 {
	for _, key := range path[:len(path)-1] {
		object, _ = object[key].(map[string]any)
	}
	v, _ := object[path[len(path)-1]].(float64)
	return v
}

// connections counts clients, and sums what the page of them says.
func (s *scrape) connections(id string, out chan<- prometheus.Metric) {
	fields := s.document("/connz", nil)
	for _, name := range []string{"num_connections", "total", "offset", "limit"} {
		newFamily(core+"connz_"+name, name, "server_id").emit(out, value(fields, name), id)
	}
	for _, name := range []string{"pending_bytes", "subscriptions", "in_bytes", "out_bytes", "in_msgs", "out_msgs"} {
		sum := 0.0
		for _, c := range rows(fields, "connections") {
			sum += value(c, name)
		}
		newFamily(core+"connz_"+name, name, "server_id").emit(out, sum, id)
	}
}

// column is a metric of the rows of a list: its name, and where the row has it.
type column struct {
	family
	path []string
}

func columns(prefix string, labels []string, pairs ...string) []column {
	var made []column
	for i := 0; i < len(pairs); i += 2 {
		made = append(made, column{newFamily(prefix+pairs[i], pairs[i], labels...), strings.Split(pairs[i+1], ".")})
	}
	return made
}

var accountColumns = columns(core+"accstatz_", []string{"server_id", "account", "account_id", "account_name"},
	"current_connections", "conns", "total_connections", "total_conns", "subscriptions", "num_subscriptions", "leaf_nodes", "leafnodes",
	"sent_messages", "sent.msgs", "sent_bytes", "sent.bytes", "received_messages", "received.msgs", "received_bytes", "received.bytes",
	"slow_consumers", "slow_consumers")

// accounts describes the traffic of accounts.
func (s *scrape) accounts(id string, out chan<- prometheus.Metric) {
	for _, a := range rows(s.document("/accstatz", url.Values{"unused": {"1"}}), "account_statz") {
		for _, c := range accountColumns {
			c.emit(out, value(a, c.path...), id, text(a, "acc"), text(a, "acc"), text(a, "name"))
		}
	}
}

var (
	leafLabels  = []string{"server_id", "account", "account_id", "ip", "port", "name", "leaf_id"}
	leafColumns = columns(core+"leafz_", leafLabels, "conn_in_msgs", "in_msgs", "conn_out_msgs", "out_msgs", "conn_in_bytes", "in_bytes",
		"conn_out_bytes", "out_bytes", "conn_subscriptions_total", "subscriptions")
	leafInfo  = newFamily(core+"leafz_info", "info", leafLabels...)
	leafRTT   = newFamily(core+"leafz_conn_rtt", "rtt", leafLabels...)
	leafTotal = newFamily(core+"leafz_conn_nodes_total", "nodes_total", "server_id")
)

// leafs describes links to leaf nodes and hubs. The number of the link keeps two with equal names apart.
func (s *scrape) leafs(id string, out chan<- prometheus.Metric) {
	fields := s.document("/leafz", nil)
	leafTotal.emit(out, value(fields, "leafnodes"), id)
	for _, l := range rows(fields, "leafs") {
		labels := []string{id, text(l, "account"), text(l, "account"), text(l, "ip"), text(l, "port"), text(l, "name"), text(l, "id")}
		for _, c := range leafColumns {
			c.emit(out, value(l, c.path...), labels...)
		}
		leafInfo.emit(out, 1, labels...)
		rtt, _ := time.ParseDuration(text(l, "rtt")) // there is none before the first measurement
		leafRTT.emit(out, rtt.Seconds(), labels...)
	}
}

var (
	healthStatus = newFamily(core+"healthz_status", "0 when the server is healthy, otherwise 1", "server_id")
	healthValue  = newFamily(core+"healthz_status_value", "1 when the server is healthy, otherwise 0", "server_id", "value")
)

// health collects the health check result.
func (s *scrape) health(id string, out chan<- prometheus.Metric) {
	status := text(s.document("/healthz", nil), "status")
	sick, well := 1.0, 0.0
	if status == "ok" {
		sick, well = 0, 1
	}
	healthStatus.emit(out, sick, id)
	healthValue.emit(out, well, id, status)
}
