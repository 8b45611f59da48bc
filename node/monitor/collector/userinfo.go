package collector

import (
	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/subs"
	"weir/node/monitor"
)

// userInfoSubject returns a client's own identity. Every account serves it.
const userInfoSubject = "$SYS.REQ.USER.INFO"

// serverInfo is how a server describes itself in answers on $SYS.
type serverInfo struct {
	Name      string               `json:"name"`
	Host      string               `json:"host"`
	ID        string               `json:"id"`
	Cluster   string               `json:"cluster,omitempty"`
	Domain    string               `json:"domain,omitempty"`
	Version   string               `json:"ver"`
	Tags      []string             `json:"tags,omitempty"`
	Metadata  map[string]string    `json:"metadata,omitempty"`
	Features  monitor.FeatureFlags `json:"feature_flags"`
	JetStream bool                 `json:"jetstream"`
	Flags     uint64               `json:"flags"`
	Seq       uint64               `json:"seq"`
	Time      jsapi.Time           `json:"time"`
}

// flagJetStream is the bit of serverInfo.Flags for a server with JetStream.
const flagJetStream = 1

// userInfo describes a client's identity and permissions.
type userInfo struct {
	User        string           `json:"user"`
	Account     string           `json:"account"`
	AccountName string           `json:"account_name,omitempty"`
	UserName    string           `json:"user_name,omitempty"`
	Permissions *userPermissions `json:"permissions,omitempty"`
	Expires     int64            `json:"expires,omitempty"`
}

type userPermissions struct {
	Publish    userRules      `json:"publish"`
	Subscribe  userRules      `json:"subscribe"`
	Responses  *userResponses `json:"responses,omitempty"`
	CheckReads bool           `json:"check_reads,omitempty"`
}

type userRules struct {
	Allow []string `json:"allow,omitempty"`
	Deny  []string `json:"deny,omitempty"`
}

type userResponses struct {
	Max      int   `json:"max"`
	TTLNanos int64 `json:"ttl"`
}

// userInfos is the subs.Receiver for userInfoSubject.
type userInfos Collector

// Deliver answers a client's request. Messages from the server itself are ignored.
func (u *userInfos) Deliver(sub *subs.Sub, m *subs.Message) bool {
	v := (*Collector)(u)
	c := v.env.Session(m.From)
	if c == nil || len(m.Reply) == 0 {
		return c != nil
	}
	identity := c.Identity()
	answer := struct {
		Server serverInfo `json:"server"`
		Data   userInfo   `json:"data"`
	}{
		Server: v.signature(),
		Data: userInfo{
			User: identity.ShownUser(), Account: identity.Account, AccountName: identity.Account, UserName: identity.Name,
			Permissions: showPermissions(identity.Permissions),
		},
	}
	if identity.AccountTag != "" {
		answer.Data.AccountName = identity.AccountTag
	}
	if identity.EndNanos > 0 {
		answer.Data.Expires = max(identity.EndNanos-v.step.Wall, 0)
	}
	v.publish(sub.Handler, m.Reply, &answer)
	return true
}

// signature returns the server block of a response.
func (v *Collector) signature() serverInfo {
	self := v.env.Self()
	v.responses++
	info := serverInfo{
		Name: self.Server.Name, Host: self.Server.Host, ID: self.Server.ID, Version: jsapi.Version, Cluster: self.Cluster,
		Domain: self.Domain, Tags: self.Tags, Metadata: self.Server.Metadata, JetStream: self.Enabled, Seq: v.responses, Time: v.now(),
		Features: self.Server.Features,
	}
	if self.Enabled {
		info.Flags = flagJetStream
	}
	return info
}

func showPermissions(p *auth.Permissions) *userPermissions {
	if p == nil {
		return nil
	}
	config := p.Config()
	shown := &userPermissions{Publish: userRules(config.Publish), Subscribe: userRules(config.Subscribe), CheckReads: p.Reads() != nil}
	if r := config.Responses; r != nil {
		shown.Responses = &userResponses{Max: r.Max, TTLNanos: r.ExpiresNanos}
	}
	return shown
}
