package monitor

import (
	"strings"
	"time"

	"weir/model/jsapi"
)

// RaftGroup is a Raft group as its member on this server sees it.
type RaftGroup struct {
	// Account owns the stream; it is the system account for the catalog. Name is the group's name.
	Account, Name string
	// ID is the short id of this server, Leader that of the server that leads, "" when none is known.
	ID, Leader string
	// LeaderSince is when it began to lead, in unix nanoseconds; 0 when that is not known.
	LeaderSince int64
	// State is the role of this server.
	State RaftState
	// Voters is the number of voting members.
	Voters int
	// Committed, Applied and Last are indexes of the log, Term is the current term.
	Committed, Applied, Last, Term uint64
	// Unsaved is the size of the entries since the last checkpoint, in bytes.
	Unsaved uint64
	// Learning reports that this replica is still catching up.
	Learning bool
	// Failure is why the replica is stopped, "" when it runs.
	Failure string
	// Peers are the other members.
	Peers []RaftPeer
}

// RaftPeer is another member of a group.
type RaftPeer struct {
	// ID is the short id of its server, Name the name.
	ID, Name string
	// Replicated is the member's match index on the leader, and 0 elsewhere.
	Replicated uint64
	// SeenNanos is how long ago this server heard from it; 0 when it never did.
	SeenNanos int64
}

// RaftState is the role of a member.
type RaftState string

// The roles, named as in nats-server.
const (
	RaftLeader    RaftState = "LEADER"
	RaftFollower  RaftState = "FOLLOWER"
	RaftCandidate RaftState = "CANDIDATE"
	RaftClosed    RaftState = "CLOSED"
)

type raftGroup struct {
	ID             string              `json:"id"`
	State          RaftState           `json:"state"`
	Size           int                 `json:"size"`
	Quorum         int                 `json:"quorum_needed"`
	Committed      uint64              `json:"committed"`
	Applied        uint64              `json:"applied"`
	CatchingUp     bool                `json:"catching_up,omitempty"`
	Leader         string              `json:"leader,omitempty"`
	LeaderSince    *jsapi.Time         `json:"leader_since,omitempty"`
	EverHadLeader  bool                `json:"ever_had_leader"`
	Term           uint64              `json:"term"`
	LastTerm       uint64              `json:"pterm"`
	LastIndex      uint64              `json:"pindex"`
	SystemAccount  bool                `json:"system_account"`
	TrafficAccount string              `json:"traffic_account"`
	Proposals      int                 `json:"ipq_proposal_len"`
	Entries        int                 `json:"ipq_entry_len"`
	Responses      int                 `json:"ipq_resp_len"`
	Committing     uint64              `json:"ipq_apply_len"`
	Log            raftLog             `json:"wal"`
	Failure        string              `json:"wal_error,omitempty"`
	Peers          map[string]raftPeer `json:"peers"`
}

type raftLog struct {
	Bytes   uint64 `json:"bytes"`
	LastSeq uint64 `json:"last_seq"`
}

type raftPeer struct {
	Name       string `json:"name"`
	Known      bool   `json:"known"`
	Replicated uint64 `json:"last_replicated_index,omitempty"`
	Seen       string `json:"last_seen,omitempty"`
}

// raftz describes the Raft groups of an account by name; the default is the system account with the catalog. If there are none, it returns
// the reason.
func (r *request) raftz() (groups map[string]map[string]raftGroup, refused string) {
	system := r.source.Server().SystemAccount
	account, only := r.query.Get("acc"), r.query.Get("group")
	if account == "" {
		account = system
	}
	snapshot := r.source.Snapshot(Want{Raft: true, Account: account})
	if snapshot.Cluster == nil {
		return nil, "No Raft nodes registered"
	}
	named := map[string]raftGroup{}
	for i := range snapshot.Raft {
		if g := &snapshot.Raft[i]; g.Account == account && (only == "" || g.Name == only) {
			named[g.Name] = g.document(system)
		}
	}
	if len(named) == 0 {
		return nil, "No Raft nodes returned, check supplied filters"
	}
	return map[string]map[string]raftGroup{account: named}, ""
}

func (g *RaftGroup) document(system string) raftGroup {
	d := raftGroup{
		ID: g.ID, State: g.State, Size: g.Voters, Quorum: g.Voters/2 + 1, Committed: g.Committed, Applied: g.Applied, CatchingUp: g.Learning,
		Leader: g.Leader, EverHadLeader: g.Committed > 0, Term: g.Term, LastTerm: g.Term, LastIndex: g.Last,
		SystemAccount: true, TrafficAccount: system, Committing: g.Committed - min(g.Applied, g.Committed),
		Log: raftLog{Bytes: g.Unsaved, LastSeq: g.Last}, Failure: g.Failure, Peers: make(map[string]raftPeer, len(g.Peers)),
	}
	if g.LeaderSince != 0 {
		d.LeaderSince = new(jsapi.Time(g.LeaderSince))
	}
	for _, p := range g.Peers {
		made := raftPeer{Name: p.Name, Known: true, Replicated: p.Replicated}
		if p.SeenNanos > 0 {
			made.Seen = time.Duration(p.SeenNanos).String()
		}
		d.Peers[p.ID] = made
	}
	return d
}

type queueLength struct {
	Pending    int `json:"pending"`
	InProgress int `json:"in_progress,omitempty"`
}

// ipqueuesz describes the non-empty queues by name, or with all=1 every queue.
func (r *request) ipqueuesz() (map[string]queueLength, error) {
	q := queryParser{query: r.query}
	all, part := q.boolean("all"), r.query.Get("queues")
	queues := map[string]queueLength{}
	for _, queue := range r.source.Snapshot(Want{}).Queues {
		if (all || queue.Pending > 0 || queue.InProgress > 0) && strings.Contains(queue.Name, part) {
			queues[queue.Name] = queueLength{queue.Pending, queue.InProgress}
		}
	}
	return queues, q.err
}
