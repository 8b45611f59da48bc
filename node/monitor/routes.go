package monitor

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// Route is a connection with another server. Times are unix nanoseconds.
type Route struct {
	// ID is the number of the connection; RemoteID and RemoteName are those of the other server.
	ID                   uint64
	RemoteID, RemoteName string
	// IP and Port are the remote address.
	IP   string
	Port int
	// Solicited reports that this server dialed, and Configured that the route is in its configuration.
	Solicited, Configured bool
	// StartNanos is the time of connection, and LastNanos that of the last input.
	StartNanos, LastNanos int64
	// The traffic since StartNanos.
	InMsgs, OutMsgs, InBytes, OutBytes int64
	// Pending is how many bytes wait to be written.
	Pending int
}

// Peer is the engine's view of a route.
type Peer struct {
	// ID identifies the other server.
	ID ident.Server
	// RTTNanos is the last round-trip time; 0 before the first.
	RTTNanos int64
	// Subscriptions counts the interests that the other server has announced.
	Subscriptions int
	// Queued is how many bytes wait in the engine for room on the route.
	Queued int
}

// RemoteInterest is a subject that another server has announced.
type RemoteInterest struct{ Account, Subject, Queue string }

// ClusterOptions describes the cluster block. It is zero for a standalone server.
type ClusterOptions struct {
	// Name is the cluster name, Host and Port the route listener, and URLs the configured routes.
	Name, Host string
	Port       int
	URLs       []string
	// AuthTimeoutNanos and TLSTimeoutNanos bound handshakes.
	AuthTimeoutNanos, TLSTimeoutNanos int64
	// TLS reports that routes use mutual TLS.
	TLS bool
	// CertificateEnd is the expiry of the certificate for routes, or the zero time.
	CertificateEnd time.Time
	// WriteDeadlineNanos bounds a write; 0 means the deadline of clients.
	WriteDeadlineNanos int64
}

// routez is the document of /routez.
type routez struct {
	ServerID   string     `json:"server_id"`
	ServerName string     `json:"server_name"`
	Now        jsapi.Time `json:"now"`
	Count      int        `json:"num_routes"`
	Routes     []route    `json:"routes"`
}

type route struct {
	ID            uint64      `json:"rid"`
	RemoteID      string      `json:"remote_id"`
	RemoteName    string      `json:"remote_name"`
	Solicited     bool        `json:"did_solicit"`
	Configured    bool        `json:"is_configured"`
	IP            string      `json:"ip"`
	Port          int         `json:"port"`
	Start         jsapi.Time  `json:"start"`
	Last          jsapi.Time  `json:"last_activity"`
	RTT           string      `json:"rtt,omitempty"`
	Uptime        string      `json:"uptime"`
	Idle          string      `json:"idle"`
	Pending       int         `json:"pending_size"`
	InMsgs        int64       `json:"in_msgs"`
	OutMsgs       int64       `json:"out_msgs"`
	InBytes       int64       `json:"in_bytes"`
	OutBytes      int64       `json:"out_bytes"`
	Subscriptions int         `json:"subscriptions"`
	List          []string    `json:"subscriptions_list,omitempty"`
	Details       []subDetail `json:"subscriptions_list_detail,omitempty"`
	Compression   string      `json:"compression"`
}

func (r *request) routez() *routez {
	detail := strings.EqualFold(r.query.Get("subs"), "detail")
	list, _ := strconv.ParseBool(r.query.Get("subs"))
	s := r.source.Server()
	snapshot := r.source.Snapshot(Want{Remote: (list || detail) && len(s.Routes) > 0}) // the search visits the local subscriptions too
	now := snapshot.NowNanos
	doc := &routez{ServerID: s.ID, ServerName: s.Name, Now: jsapi.Time(now), Count: len(s.Routes), Routes: make([]route, len(s.Routes))}
	for i := range s.Routes {
		c := &s.Routes[i]
		doc.Routes[i] = route{
			ID: c.ID, RemoteID: c.RemoteID, RemoteName: c.RemoteName, Solicited: c.Solicited, Configured: c.Configured, IP: c.IP, Port: c.Port,
			Start: jsapi.Time(c.StartNanos), Last: jsapi.Time(c.LastNanos), Uptime: uptime(now - c.StartNanos), Idle: uptime(now - c.LastNanos),
			Pending: c.Pending, InMsgs: c.InMsgs, OutMsgs: c.OutMsgs, InBytes: c.InBytes, OutBytes: c.OutBytes, Compression: "off",
		}
		if snapshot.Cluster != nil {
			peer := snapshot.Cluster.Peers[c.RemoteName]
			doc.Routes[i].Pending += peer.Queued
			doc.Routes[i].show(snapshot.Remote[peer.ID], detail)
			if doc.Routes[i].Subscriptions = peer.Subscriptions; peer.RTTNanos > 0 {
				doc.Routes[i].RTT = time.Duration(peer.RTTNanos).Round(time.Microsecond).String()
			}
		}
	}
	return doc
}

func (r *route) show(interests []RemoteInterest, detail bool) {
	for _, i := range interests {
		if detail {
			sid := strings.TrimSpace(i.Account + " " + i.Subject + " " + i.Queue)
			r.Details = append(r.Details, subDetail{Account: i.Account, Subject: i.Subject, Queue: i.Queue, SID: sid, CID: ident.Conn(r.ID)})
		} else {
			r.List = append(r.List, i.Subject)
		}
	}
}

// varzCluster is the part of /varz about the cluster.
type varzCluster struct {
	Name           string      `json:"name,omitempty"`
	Host           string      `json:"addr,omitempty"`
	Port           int         `json:"cluster_port,omitempty"`
	AuthTimeout    json.Number `json:"auth_timeout,omitempty"`
	URLs           []string    `json:"urls,omitempty"`
	TLSTimeout     json.Number `json:"tls_timeout,omitempty"`
	TLSRequired    bool        `json:"tls_required,omitempty"`
	TLSVerify      bool        `json:"tls_verify,omitempty"`
	PoolSize       int         `json:"pool_size,omitempty"`
	WriteDeadline  int64       `json:"write_deadline,omitempty"`
	CertificateEnd time.Time   `json:"tls_cert_not_after,omitzero"`
}

// poolSize is the number of connections between two servers.
const poolSize = 1

func (c *ClusterOptions) varz() varzCluster {
	if c.Port == 0 {
		return varzCluster{}
	}
	return varzCluster{
		Name: c.Name, Host: c.Host, Port: c.Port, AuthTimeout: Seconds(c.AuthTimeoutNanos), URLs: c.URLs,
		TLSTimeout: Seconds(c.TLSTimeoutNanos), TLSRequired: c.TLS, TLSVerify: c.TLS, PoolSize: poolSize,
		WriteDeadline: c.WriteDeadlineNanos, CertificateEnd: c.CertificateEnd,
	}
}

// routeStat describes a route in STATSZ.
type routeStat struct {
	ID       uint64 `json:"rid"`
	Name     string `json:"name,omitempty"`
	Sent     volume `json:"sent"`
	Received volume `json:"received"`
	Pending  int    `json:"pending"`
}

func (s *Server) routeStats() []routeStat {
	list := make([]routeStat, len(s.Routes))
	for i := range s.Routes {
		c := &s.Routes[i]
		list[i] = routeStat{
			ID: c.ID, Name: c.RemoteName, Sent: volume{uint64(c.OutMsgs), uint64(c.OutBytes)},
			Received: volume{uint64(c.InMsgs), uint64(c.InBytes)}, Pending: c.Pending,
		}
	}
	return list
}

// remotes counts the distinct servers with a route.
func (s *Server) remotes() int {
	names := map[string]bool{}
	for i := range s.Routes {
		names[s.Routes[i].RemoteName] = true
	}
	return len(names)
}
