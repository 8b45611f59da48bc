package advisory

import (
	"weir/model/jsapi"
	"weir/model/jsapi/jsevent"
	"weir/model/jsapi/jsrpc"
	"weir/model/meta"
	"weir/spec/ident"
)

// LeaderElected announces that this node leads a group of several members from now on.
func (p *Publisher) LeaderElected(group ident.Group) {
	if group == meta.Group {
		p.adviseSystem(jsevent.SubjectDomainLeaderElected, func() any {
			all := p.everybody(p.World.Members(meta.Group))
			event := jsevent.DomainLeaderEvent{
				Event: p.Event(jsevent.TypeDomainLeaderElected), Replicas: all, Cluster: p.Cluster, Domain: p.Domain,
			}
			if len(all) > 0 {
				event.Leader = all[0].Peer // by its id, other than in the advisories about streams
			}
			return event
		})
		return
	}
	p.adviseGroup(group,
		[2]string{jsevent.SubjectStreamLeaderElected, jsevent.TypeStreamLeaderElected},
		[2]string{jsevent.SubjectConsumerLeaderElected, jsevent.TypeConsumerLeaderElected})
}

// adviseConsumerLeader announces the leader of a new consumer of a replicated stream, which is the stream's leader.
func (p *Publisher) adviseConsumerLeader(account, stream, consumer string) {
	entry, subject := p.World.Catalog().Stream(account, stream), jsevent.SubjectConsumerLeaderElected+stream+"."+consumer
	if entry == nil || entry.Config.Replicas < 2 || !p.World.HasInterest(account, subject) && !p.World.HasInterest(p.SystemAccount, subject) {
		return
	}
	members := p.World.Members(entry.Group)
	p.adviseBoth(account, [2]string{jsevent.SubjectConsumerLeaderElected, jsevent.TypeConsumerLeaderElected},
		jsevent.GroupEvent{Stream: stream, Consumer: consumer, Leader: members.Leader, Replicas: p.everybody(members), Domain: p.Domain})
}

// QuorumLost announces that this node leads the group no longer because too few of the others answer.
func (p *Publisher) QuorumLost(group ident.Group) {
	if group != meta.Group {
		p.adviseGroup(group,
			[2]string{jsevent.SubjectStreamQuorumLost, jsevent.TypeStreamQuorumLost},
			[2]string{jsevent.SubjectConsumerQuorumLost, jsevent.TypeConsumerQuorumLost})
	}
}

// ServerRemoved announces that the server was removed from the cluster. The catalog leader calls it.
func (p *Publisher) ServerRemoved(name, id string) {
	p.adviseSystem(jsevent.SubjectServerRemoved, func() any {
		return jsevent.ServerRemovedEvent{
			Event: p.Event(jsevent.TypeServerRemoved), Server: name, ServerID: id, Cluster: p.Cluster, Domain: p.Domain,
		}
	})
}

// MetaRescued announces a rescue of the catalog.
func (p *Publisher) MetaRescued(r *jsrpc.RescueResponse) {
	p.adviseSystem(jsevent.SubjectMetaRescue, func() any {
		return jsevent.MetaRescueEvent{
			Event: p.Event(jsevent.TypeMetaRescue), Server: r.Server, ServerID: r.ServerID,
			PrevQuorum: r.PrevQuorum, NewQuorum: r.NewQuorum, Cluster: p.Cluster, Domain: p.Domain,
		}
	})
}

func (p *Publisher) adviseSystem(subject string, build func() any) {
	if p.World.HasInterest(p.SystemAccount, subject) {
		p.World.Reply(p.SystemAccount, subject, nil, jsapi.AppendJSON(nil, build()))
	}
}

// adviseGroup advises about the stream of a group, then about its consumers, which are in the same group. Each of stream
// and consumer is a subject and a type.
func (p *Publisher) adviseGroup(group ident.Group, stream, consumer [2]string) {
	entry := p.World.Catalog().ByGroup(group)
	if entry == nil {
		return
	}
	members := p.World.Members(group)
	e := jsevent.GroupEvent{Stream: entry.Name, Leader: members.Leader, Replicas: p.everybody(members), Domain: p.Domain}
	if stream[1] == jsevent.TypeStreamQuorumLost {
		e.Leader = ""
	}
	p.adviseBoth(entry.Account, stream, e)
	for _, state := range p.World.Consumers(group) {
		e.Consumer = state.Name()
		p.adviseBoth(entry.Account, consumer, e)
	}
}

// adviseBoth publishes an event in the account of the stream and, naming the account, in the system account.
func (p *Publisher) adviseBoth(account string, as [2]string, e jsevent.GroupEvent) {
	subject := as[0] + e.Stream
	if e.Consumer != "" {
		subject += "." + e.Consumer
	}
	if p.World.HasInterest(account, subject) {
		e.Event = p.Event(as[1])
		p.World.Reply(account, subject, nil, jsapi.AppendJSON(nil, e))
	}
	p.adviseSystem(subject, func() any {
		e.Event, e.Account = p.Event(as[1]), account
		return e
	})
}

// everybody returns the members of a group, including its leader, as advisories list them.
func (p *Publisher) everybody(members *jsapi.ClusterInfo) []*jsapi.PeerInfo {
	list := []*jsapi.PeerInfo{}
	if members.Leader != "" {
		leader := &jsapi.PeerInfo{Name: members.Leader, Current: true}
		if server := p.World.Catalog().ServerNamed(members.Leader); server != nil {
			leader.Peer = server.ID.Short()
		}
		list = append(list, leader)
	}
	return append(list, members.Replicas...)
}
