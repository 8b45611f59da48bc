package monitor

import (
	"encoding/json"
	"time"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// This file has the documents about leaf nodes and gateways. The list of gateways is always empty.

type gatewayz struct {
	ServerID string     `json:"server_id"`
	Now      jsapi.Time `json:"now"`
	Outbound empty      `json:"outbound_gateways"`
	Inbound  empty      `json:"inbound_gateways"`
}

type leafz struct {
	ServerID string     `json:"server_id"`
	Now      jsapi.Time `json:"now"`
	Count    int        `json:"leafnodes"`
	Leafs    []leaf     `json:"leafs"`
	// Queues has those of the links that are down too.
	Queues []leafQueue `json:"mqtt_queues,omitempty"`
}

// leafQueue describes what waits to cross a link.
type leafQueue struct {
	Session string `json:"session"`
	Account string `json:"account"`
	jsapi.MQTTLeaf
	Connected    bool       `json:"connected"`
	Disconnected jsapi.Time `json:"disconnected,omitempty"`
	Backlog      int        `json:"backlog"`
	BacklogBytes int64      `json:"backlog_bytes"`
	Dropped      uint64     `json:"dropped"`
}

// leaf describes a leaf node connection, accepted or solicited.
type leaf struct {
	ID            ident.Conn `json:"id"`
	Name          string     `json:"name"`
	Spoke         bool       `json:"is_spoke"`
	Isolated      bool       `json:"is_isolated,omitempty"`
	Account       string     `json:"account"`
	IP            string     `json:"ip"`
	Port          int        `json:"port"`
	RTT           string     `json:"rtt,omitempty"`
	InMsgs        uint64     `json:"in_msgs"`
	OutMsgs       uint64     `json:"out_msgs"`
	InBytes       uint64     `json:"in_bytes"`
	OutBytes      uint64     `json:"out_bytes"`
	Subscriptions int        `json:"subscriptions"`
	List          []string   `json:"subscriptions_list,omitempty"`
	Compression   string     `json:"compression,omitempty"`
	WebSocket     bool       `json:"websocket,omitempty"`
	MQTTQueue     string     `json:"mqtt_queue,omitempty"`
	KeepsNothing  string     `json:"mqtt_keeps_nothing,omitempty"`
}

// LeafOptions is the leafnodes block as /varz shows it.
type LeafOptions struct {
	Host           string       `json:"host,omitempty"`
	Port           int          `json:"port,omitempty"`
	AuthTimeout    json.Number  `json:"auth_timeout,omitempty"`
	TLSTimeout     json.Number  `json:"tls_timeout,omitempty"`
	TLSRequired    bool         `json:"tls_required,omitempty"`
	TLSVerify      bool         `json:"tls_verify,omitempty"`
	Remotes        []LeafRemote `json:"remotes,omitempty"`
	WriteDeadline  int64        `json:"write_deadline,omitempty"`
	CertificateEnd time.Time    `json:"tls_cert_not_after,omitzero"`
}

// LeafRemote is a remote as /varz shows it, without credentials.
type LeafRemote struct {
	Account string   `json:"local_account,omitempty"`
	URLs    []string `json:"urls,omitempty"`
	Deny    struct {
		Exports []string `json:"exports,omitempty"`
		Imports []string `json:"imports,omitempty"`
	} `json:"deny,omitzero"`
}

func (r *request) now() jsapi.Time { return jsapi.Time(r.source.Snapshot(Want{}).NowNanos) }

func (r *request) gatewayz() *gatewayz {
	return &gatewayz{ServerID: r.source.Server().ID, Now: r.now()}
}

// leafz lists the leaf node connections and their queues. The option subs adds their subjects, and acc selects an account.
func (r *request) leafz() *leafz {
	subs, only := r.query.Get("subs") != "" && r.query.Get("subs") != "0" && r.query.Get("subs") != "false", r.query.Get("acc")
	n := r.source.Snapshot(Want{Links: true, LeafQueues: true, FollowedQueues: true, Subscriptions: subs, Account: only})
	doc := &leafz{ServerID: r.source.Server().ID, Now: jsapi.Time(n.NowNanos), Leafs: []leaf{}}
	for i := range n.Links {
		c := &n.Links[i]
		if only != "" && only != c.Account {
			continue
		}
		made := leaf{
			ID: c.ID, Name: c.Name, Spoke: c.Hub, Account: c.Account, IP: c.IP, Port: c.Port, InMsgs: c.InMsgs, OutMsgs: c.OutMsgs,
			InBytes: c.InBytes, OutBytes: c.OutBytes, Subscriptions: c.Subscriptions,
			Isolated: c.Isolated, Compression: c.Compression, WebSocket: c.WebSocket, MQTTQueue: c.MQTTQueue, KeepsNothing: c.KeepsNothing,
		}
		if c.RTTNanos > 0 {
			made.RTT = time.Duration(c.RTTNanos).String()
		}
		for _, s := range c.List {
			made.List = append(made.List, s.Subject)
		}
		doc.Leafs = append(doc.Leafs, made)
	}
	doc.Count = len(doc.Leafs)

	for _, q := range n.LeafQueues {
		shown := leafQueue{
			Session: q.Name, Account: q.Account, MQTTLeaf: *q.Leaf, Connected: q.Connected,
			Backlog: q.Backlog(), BacklogBytes: q.QueuedBytes, Dropped: q.Dropped,
		}
		if !q.Connected {
			shown.Disconnected = q.Left
		}
		doc.Queues = append(doc.Queues, shown)
	}
	return doc
}
