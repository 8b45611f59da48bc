package monitor

import (
	"cmp"
	"fmt"
	"slices"

	"weir/model/jsapi"
)

type accountz struct {
	ServerID      string         `json:"server_id"`
	Now           jsapi.Time     `json:"now"`
	SystemAccount string         `json:"system_account,omitempty"`
	Accounts      []string       `json:"accounts,omitempty"`
	Detail        *tenantDetails `json:"account_detail,omitempty"`
}

// tenantDetails describes one account.
type tenantDetails struct {
	Name          string       `json:"account_name"`
	Updated       jsapi.Time   `json:"update_time"`
	System        bool         `json:"is_system,omitempty"`
	Expired       bool         `json:"expired"`
	Complete      bool         `json:"complete"`
	JetStream     bool         `json:"jetstream_enabled"`
	Leafnodes     int          `json:"leafnode_connections"`
	Connections   int          `json:"client_connections"`
	Subscriptions int          `json:"subscriptions"`
	NameTag       string       `json:"name_tag,omitempty"`
	Sublist       sublistStats `json:"sublist_stats"`
	Sharing
	accountClaims
}

type accstatz struct {
	ServerID string         `json:"server_id"`
	Now      jsapi.Time     `json:"now"`
	Accounts []AccountStats `json:"account_statz"`
}

// AccountStats counts the connections and the traffic of one account.
type AccountStats struct {
	Account          string    `json:"acc"`
	Name             string    `json:"name"`
	Connections      int       `json:"conns"`
	Leafnodes        int       `json:"leafnodes"`
	TotalConnections int       `json:"total_conns"`
	Subscriptions    int       `json:"num_subscriptions"`
	Sent             accVolume `json:"sent"`
	Received         accVolume `json:"received"`
	SlowConsumers    uint64    `json:"slow_consumers"`
}

// accVolume is the total traffic of an account, and its parts by kind of connection.
type accVolume struct {
	volume
	Gateways volume `json:"gateways"`
	Routes   volume `json:"routes"`
	Leafs    volume `json:"leafs"`
}

type volume struct {
	Msgs  uint64 `json:"msgs"`
	Bytes uint64 `json:"bytes"`
}

// accountz lists the accounts, or describes the one that is asked for.
func (r *request) accountz() (*accountz, error) {
	server, snapshot := r.source.Server(), r.source.Snapshot(Want{})
	doc := &accountz{ServerID: server.ID, Now: jsapi.Time(snapshot.NowNanos), SystemAccount: server.SystemAccount}
	asked := r.query.Get("acc")
	for i := range snapshot.Tenants {
		t := &snapshot.Tenants[i]
		if asked == "" {
			doc.Accounts = append(doc.Accounts, t.Name)
		} else if t.Name == asked {
			doc.Detail = &tenantDetails{
				Name: t.Name, Updated: jsapi.Time(server.ConfigNanos), System: t.Name == server.SystemAccount, Complete: true,
				JetStream: t.JetStream, Connections: t.Connections, Leafnodes: t.Leafs, Subscriptions: t.Subscriptions,
				NameTag: t.Name, Sublist: t.Interest.stats(),
				accountClaims: describeClaims(server.Trust, asked),
			}
			if server.Sharing != nil {
				doc.Detail.Sharing = server.Sharing(asked)
			}
			doc.Detail.Imports = append(doc.Detail.Imports, systemImports(asked, server.SystemAccount, snapshot.JetStream != nil)...)
			if c := doc.Detail.Claims; c != nil {
				doc.Detail.NameTag, doc.Detail.Expired = cmp.Or(c.Name, asked), c.Expires != 0 && c.Expires <= snapshot.NowNanos/1e9
			}
		}
	}
	if asked != "" && doc.Detail == nil {
		return nil, fmt.Errorf("Account %s does not exist", asked)
	}
	return doc, nil
}

// accstatz reports the traffic of accounts with connections, or with unused=1 of all accounts.
func (r *request) accstatz() (*accstatz, error) {
	q := queryParser{query: r.query}
	unused, asked := q.boolean("unused"), r.query["acc"]
	if q.err != nil {
		return nil, q.err
	}
	snapshot := r.source.Snapshot(Want{})
	server := r.source.Server()
	name := server.Trust.AccountNames()
	doc := &accstatz{ServerID: server.ID, Now: jsapi.Time(snapshot.NowNanos), Accounts: []AccountStats{}}
	for i := range snapshot.Tenants {
		t := &snapshot.Tenants[i]
		if !unused && t.Connections+t.Leafs == 0 || len(asked) > 0 && !slices.Contains(asked, t.Name) {
			continue
		}
		stats := t.Stats()
		stats.Name = name(t.Name)
		doc.Accounts = append(doc.Accounts, stats)
	}
	return doc, nil
}

// Stats returns the counters of the account as monitoring shows them.
func (t *Tenant) Stats() AccountStats {
	all := Exchanged{t.InMsgs, t.InBytes, t.OutMsgs, t.OutBytes}
	all.Add(t.RouteTraffic)
	all.Add(t.LeafTraffic)

	return AccountStats{
		Account: t.Name, Name: t.Name, Connections: t.Connections, Leafnodes: t.Leafs, TotalConnections: t.Connections + t.Leafs, Subscriptions: t.Subscriptions,
		Sent:          accVolume{volume: all.sent(), Routes: t.RouteTraffic.sent(), Leafs: t.LeafTraffic.sent()},
		Received:      accVolume{volume: all.received(), Routes: t.RouteTraffic.received(), Leafs: t.LeafTraffic.received()},
		SlowConsumers: t.SlowConsumers,
	}
}
