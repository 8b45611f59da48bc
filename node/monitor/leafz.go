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

// leafz lists the leaf node connections. The option subs adds their subjects, and acc selects an account.
func (r *request) leafz() *leafz {
	subs, only := r.query.Get("subs") != "" && r.query.Get("subs") != "0" && r.query.Get("subs") != "false", r.query.Get("acc")
	n := r.source.Snapshot(Want{Links: true, Subscriptions: subs, Account: only})
	doc := &leafz{ServerID: r.source.Server().ID, Now: jsapi.Time(n.NowNanos), Leafs: []leaf{}}
	for i := range n.Links {
		c := &n.Links[i]
		if only != "" && only != c.Account {
			continue
		}
		made := leaf{
			ID: c.ID, Name: c.Name, Spoke: c.Hub, Account: c.Account, IP: c.IP, Port: c.Port, InMsgs: c.InMsgs, OutMsgs: c.OutMsgs,
			InBytes: c.InBytes, OutBytes: c.OutBytes, Subscriptions: c.Subscriptions,
			Isolated: c.Isolated, Compression: c.Compression, WebSocket: c.WebSocket,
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
	return doc
}
