package api

import (
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/meta"
	"weir/spec/ident"
)

// LeaderElected announces that this node leads a group of several members from now on.
func (a *Advisories) LeaderElected(group ident.Group) {
	if group == meta.Group {
		a.adviseSystem(advisory.SubjectDomainLeaderElected, func() any {
			all := a.everybody(a.members(meta.Group))
			event := advisory.DomainLeaderEvent{
				Event: a.Event(advisory.TypeDomainLeaderElected), Replicas: all, Cluster: a.config.Cluster, Domain: a.config.Domain,
			}
			if len(all) > 0 {
				event.Leader = all[0].Peer // by its id, other than in the advisories about streams
			}
			return event
		})
		return
	}
	a.adviseGroup(group,
		[2]string{advisory.SubjectStreamLeaderElected, advisory.TypeStreamLeaderElected},
		[2]string{advisory.SubjectConsumerLeaderElected, advisory.TypeConsumerLeaderElected})
}

// adviseConsumerLeader announces the leader of a new consumer of a replicated stream, which is the stream's leader.
func (a *Advisories) adviseConsumerLeader(account, stream, consumer string) {
	entry, subject := a.backend.Catalog().Stream(account, stream), advisory.SubjectConsumerLeaderElected+stream+"."+consumer
	if entry == nil || entry.Config.Replicas < 2 ||
		!a.backend.HasInterest(account, []byte(subject)) && !a.backend.HasInterest(a.config.SystemAccount, []byte(subject)) {
		return
	}
	members := a.members(entry.Group)
	a.adviseBoth(account, [2]string{advisory.SubjectConsumerLeaderElected, advisory.TypeConsumerLeaderElected},
		advisory.GroupEvent{Stream: stream, Consumer: consumer, Leader: members.Leader, Replicas: a.everybody(members), Domain: a.config.Domain})
}

// QuorumLost announces that this node leads the group no longer because too few of the others answer.
func (a *Advisories) QuorumLost(group ident.Group) {
	if group != meta.Group {
		a.adviseGroup(group,
			[2]string{advisory.SubjectStreamQuorumLost, advisory.TypeStreamQuorumLost},
			[2]string{advisory.SubjectConsumerQuorumLost, advisory.TypeConsumerQuorumLost})
	}
}

// StreamLost announces that the only replica of a stream is gone for good.
func (a *Advisories) StreamLost(entry *meta.Stream) {
	a.adviseBoth(entry.Account, [2]string{advisory.SubjectStreamLost, advisory.TypeStreamLost},
		advisory.GroupEvent{Stream: entry.Name, Replicas: []*jsapi.PeerInfo{}, Domain: a.config.Domain})
}

// ServerRemoved announces that the server was removed from the cluster. The catalog leader calls it.
func (a *Advisories) ServerRemoved(name, id string) {
	a.adviseSystem(advisory.SubjectServerRemoved, func() any {
		return advisory.ServerRemovedEvent{
			Event: a.Event(advisory.TypeServerRemoved), Server: name, ServerID: id, Cluster: a.config.Cluster, Domain: a.config.Domain,
		}
	})
}

// MetaRescued announces a rescue of the catalog.
func (a *Advisories) MetaRescued(r *jsapi.RescueResponse) {
	a.adviseSystem(advisory.SubjectMetaRescue, func() any {
		return advisory.MetaRescueEvent{
			Event: a.Event(advisory.TypeMetaRescue), Server: r.Server, ServerID: r.ServerID,
			PrevQuorum: r.PrevQuorum, NewQuorum: r.NewQuorum, Cluster: a.config.Cluster, Domain: a.config.Domain,
		}
	})
}

func (a *Advisories) adviseSystem(subject string, build func() any) {
	if a.backend.HasInterest(a.config.SystemAccount, []byte(subject)) {
		a.backend.Reply(a.config.SystemAccount, []byte(subject), nil, jsapi.AppendJSON(nil, build()))
	}
}

// adviseGroup advises about the stream of a group, then about its consumers, which are in the same group. Each of stream
// and consumer is a subject and a type.
func (a *Advisories) adviseGroup(group ident.Group, stream, consumer [2]string) {
	entry := a.backend.Catalog().ByGroup(group)
	if entry == nil {
		return
	}
	members := a.members(group)
	e := advisory.GroupEvent{Stream: entry.Name, Leader: members.Leader, Replicas: a.everybody(members), Domain: a.config.Domain}
	if stream[1] == advisory.TypeStreamQuorumLost {
		e.Leader = ""
	}
	a.adviseBoth(entry.Account, stream, e)
	s, ok := a.backend.Stream(group)
	if !ok {
		return
	}
	for _, state := range s.Consumers() {
		e.Consumer = state.Name()
		a.adviseBoth(entry.Account, consumer, e)
	}
}

// adviseBoth publishes an event in the account of the stream and, naming the account, in the system account.
func (a *Advisories) adviseBoth(account string, as [2]string, e advisory.GroupEvent) {
	subject := as[0] + e.Stream
	if e.Consumer != "" {
		subject += "." + e.Consumer
	}
	if a.backend.HasInterest(account, []byte(subject)) {
		e.Event = a.Event(as[1])
		a.backend.Reply(account, []byte(subject), nil, jsapi.AppendJSON(nil, e))
	}
	a.adviseSystem(subject, func() any {
		e.Event, e.Account = a.Event(as[1]), account
		return e
	})
}

// everybody returns the members of a group, including its leader, as advisories list them.
func (a *Advisories) everybody(members *jsapi.ClusterInfo) []*jsapi.PeerInfo {
	list := []*jsapi.PeerInfo{}
	if members.Leader != "" {
		leader := &jsapi.PeerInfo{Name: members.Leader, Current: true}
		if server := a.backend.Catalog().ServerNamed(members.Leader); server != nil {
			leader.Peer = server.ID.Short()
		}
		list = append(list, leader)
	}
	return append(list, members.Replicas...)
}
