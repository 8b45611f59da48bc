package embedded

import (
	"cmp"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/model/jsapi"
	"weir/node/auth/callout"
	"weir/node/auth/keypair"
)

// calloutServer describes this server to auth callout services.
func (p *process) calloutServer() *callout.Server {
	curve, err := keypair.Generate(nkeys.PrefixByteCurve)
	postQuantum, postQuantumErr := keypair.GeneratePostQuantumCurve()
	if err := cmp.Or(err, postQuantumErr); err != nil {
		panic("no random numbers: " + err.Error())
	}
	name := p.ServerName
	if name == "" {
		name = p.self.id
	}
	id := jwt.ServerID{Name: name, Host: p.Host, ID: p.self.id, Version: jsapi.Version, Tags: p.ServerTags, Cluster: p.Cluster.Name}
	if p.Cluster.Port != 0 {
		id.Cluster = clusterName(&p.Config)
	}
	return &callout.Server{ID: id, Key: p.self.key, Curve: curve, PostQuantumCurve: postQuantum}
}
