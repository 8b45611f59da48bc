package api

import (
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/meta"
	"weir/spec/ident"
)

// LeaderElected announces that this node leads a group of several members from now on.
func (p *Advisories) LeaderElected(group ident.Group) {
	if group == meta.Group {
		p.adviseSystem(advisory.SubjectDomainLeaderElected, func() any {
			all := p.everybody(p.World.Members(meta.Group))
			event := advisory.DomainLeaderEvent{
				Event: p.Event(advisory.TypeDomainLeaderElected), Replicas: all, Cluster: p.Cluster, Domain: p.Domain,
			}
			if len(all) > 0 {
				event.Leader = all[0].Peer // by its id, other than in the advisories about streams
			}
			return event
		})
		return
	}
	p.adviseGroup(group,
		[2]string{advisory.SubjectStreamLeaderElected, advisory.TypeStreamLeaderElected},
		[2]string{advisory.SubjectConsumerLeaderElected, advisory.TypeConsumerLeaderElected})
}

// adviseConsumerLeader announces the leader of a new consumer of a replicated stream, which is the stream's leader.
func (p *Advisories) adviseConsumerLeader(account, stream, consumer string) {
	entry, subject := p.World.Catalog().Stream(account, stream), advisory.SubjectConsumerLeaderElected+stream+"."+consumer
	if entry == nil || entry.Config.Replicas < 2 || !p.World.HasInterest(account, subject) && !p.World.HasInterest(p.SystemAccount, subject) {
		return
	}
	members := p.World.Members(entry.Group)
	p.adviseBoth(account, [2]string{advisory.SubjectConsumerLeaderElected, advisory.TypeConsumerLeaderElected},
		advisory.GroupEvent{Stream: stream, Consumer: consumer, Leader: members.Leader, Replicas: p.everybody(members), Domain: p.Domain})
}

// QuorumLost announces that this node leads the group no longer because too few of the others answer.
func (p *Advisories) QuorumLost(group ident.Group) {
	if group != meta.Group {
		p.adviseGroup(group,
			[2]string{advisory.SubjectStreamQuorumLost, advisory.TypeStreamQuorumLost},
			[2]string{advisory.SubjectConsumerQuorumLost, advisory.TypeConsumerQuorumLost})
	}
}

// ServerRemoved announces that the server was removed from the cluster. The catalog leader calls it.
func (p *Advisories) ServerRemoved(name, id string) {
	p.adviseSystem(advisory.SubjectServerRemoved, func() any {
		return advisory.ServerRemovedEvent{
			Event: p.Event(advisory.TypeServerRemoved), Server: name, ServerID: id, Cluster: p.Cluster, Domain: p.Domain,
		}
	})
}

// MetaRescued announces a rescue of the catalog.
func (p *Advisories) MetaRescued(r *jsapi.RescueResponse) {
	p.adviseSystem(advisory.SubjectMetaRescue, func() any {
		return advisory.MetaRescueEvent{
			Event: p.Event(advisory.TypeMetaRescue), Server: r.Server, ServerID: r.ServerID,
			PrevQuorum: r.PrevQuorum, NewQuorum: r.NewQuorum, Cluster: p.Cluster, Domain: p.Domain,
		}
	})
}

func (p *Advisories) adviseSystem(subject string, build func() any) {
	if p.World.HasInterest(p.SystemAccount, subject) {
		p.World.Reply(p.SystemAccount, subject, nil, jsapi.AppendJSON(nil, build()))
	}
}

// adviseGroup advises about the stream of a group, then about its consumers, which are in the same group. Each of stream
// and consumer is a subject and a type.
func (p *Advisories) adviseGroup(group ident.Group, stream, consumer [2]string) {
	entry := p.World.Catalog().ByGroup(group)
	if entry == nil {
		return
	}
	members := p.World.Members(group)
	e := advisory.GroupEvent{Stream: entry.Name, Leader: members.Leader, Replicas: p.everybody(members), Domain: p.Domain}
	if stream[1] == advisory.TypeStreamQuorumLost {
		e.Leader = ""
	}
	p.adviseBoth(entry.Account, stream, e)
	for _, state := range p.World.Consumers(group) {
		e.Consumer = state.Name()
		p.adviseBoth(entry.Account, consumer, e)
	}
}

// adviseBoth publishes an event in the account of the stream and, naming the account, in the system account.
func (p *Advisories) adviseBoth(account string, as [2]string, e advisory.GroupEvent) {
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
func (p *Advisories) everybody(members *jsapi.ClusterInfo) []*jsapi.PeerInfo {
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
