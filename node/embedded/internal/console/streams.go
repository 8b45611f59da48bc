package console

import (
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Stream is a row of the list of streams.
type Stream struct {
	Account   string `json:"account"`
	AccountID string `json:"account_id"`
	Name      string `json:"name"`
	Messages  uint64 `json:"messages"`
	Bytes     uint64 `json:"bytes"`
	LastSeq   uint64 `json:"last_seq"`
	AtMillis  int64  `json:"at_ms"`
	// Rate is the number of messages stored a second.
	Rate      float64 `json:"rate"`
	Consumers int     `json:"consumers"`
	// Leader is empty if no server reports that it leads the stream. Followers are the other replicas.
	Leader    string     `json:"leader,omitempty"`
	Followers []Follower `json:"followers,omitempty"`
	// DeadLetters counts the messages on the present and former dead-letter subjects of its consumers.
	DeadLetters uint64 `json:"dead_letters,omitempty"`
	// CopyLag is the number of messages that its mirror or sources have yet to copy.
	CopyLag  uint64   `json:"copy_lag,omitempty"`
	Trouble  bool     `json:"trouble,omitempty"`
	Subjects []string `json:"subjects,omitempty"`
	// Flow is set on pages with a picture.
	Flow *Flow `json:"flow,omitempty"`

	config *jsapi.StreamConfig
	// info is nil unless the stream is led here. Its consumers then are those of the inventory from firstConsumer on.
	info          *jsapi.StreamInfo
	firstConsumer int
	// ledElsewhere names the other server that is known to lead it.
	ledElsewhere string
}

// Follower is a replica as its leader sees it. Lag counts log entries.
type Follower struct {
	Name    string `json:"name"`
	Current bool   `json:"current,omitempty"`
	Offline bool   `json:"offline,omitempty"`
	Lag     uint64 `json:"lag,omitempty"`
	// CutOff takes the place of Offline on a page, if the follower is running.
	CutOff bool `json:"cut_off,omitempty"`
}

func (r *Stream) selectedBy(s *selection) bool {
	placed := within(s.Server, r.Leader) || slices.ContainsFunc(r.Followers, func(f Follower) bool { return f.Name == s.Server })
	found := s.matches(r.Account, r.Name) || s.matches(r.Subjects...)
	return placed && found && within(s.Account, r.AccountID)
}

func (r *Stream) rank(s *selection) rank {
	place := rank{Name: [3]string{r.Account, r.AccountID, r.Name}}
	switch s.Order {
	case "name":
	case "messages":
		place.Size = float64(r.Messages)
	case "bytes":
		place.Size = float64(r.Bytes)
	case "rate":
		place.Size = r.Rate
	case "consumers":
		place.Size = float64(r.Consumers)
	case "dead_letters":
		place.Size = float64(r.DeadLetters)
	case "copy_lag":
		place.Size = float64(r.CopyLag)
	default:
		place.First, place.Size = r.Trouble, float64(r.Bytes)
	}
	if s.Stream != "" {
		place.First = r.Name == s.Stream
	}
	return place
}

// addStream adds a stream as the catalog has it.
func (v *inventory) addStream(s *monitor.CatalogStream, accountName func(string) string) {
	r := Stream{
		Account: accountName(s.Account), AccountID: s.Account, Name: asJSON(s.Config.Name), Bytes: s.Bytes, AtMillis: v.server.AtMillis,
		Subjects: clipAll(s.Config.Subjects), Trouble: true, config: s.Config,
	}
	if s.Leader != v.server.Name {
		r.ledElsewhere = s.Leader
	}
	for _, name := range s.Servers {
		online := slices.ContainsFunc(v.members, func(m monitor.ServerVersions) bool { return m.Name == name && !m.Offline })
		r.Followers = append(r.Followers, Follower{Name: name, Offline: !online})
	}

	v.places[object{account: r.AccountID, stream: r.Name}] = len(v.streams)
	v.streams = append(v.streams, r)
}

// addReplica adds what the replica here knows of a stream.
func (v *inventory) addReplica(account string, s *monitor.Stream, h *history) {
	info := &s.Info
	r := v.stream(account, asJSON(info.Config.Name))
	if r == nil {
		return // it was deleted during the snapshot
	}
	r.Messages, r.Bytes, r.LastSeq = info.State.Msgs, info.State.Bytes, info.State.LastSeq
	if !s.Led {
		if r.leaderless() {
			v.nameConsumers(r, s)
		}
		return
	}

	of := object{account: account, stream: r.Name}
	r.info, r.Leader, r.ledElsewhere = info, v.server.Name, ""
	r.Rate, r.Trouble = h.rate(of), v.troubles[of] != ""
	r.DeadLetters = s.NumDeadLetters()
	for _, origin := range originStates(info) {
		r.CopyLag += origin.Lag
	}

	r.Followers = nil
	if info.Cluster != nil {
		for _, p := range info.Cluster.Replicas {
			r.Followers = append(r.Followers, Follower{Name: p.Name, Current: p.Current, Offline: p.Offline, Lag: p.Lag})
			r.Trouble = r.Trouble || !p.Current
		}
	}

	r.firstConsumer, r.Consumers = len(v.consumers), len(s.Consumers)
	for i := range s.Consumers {
		v.addConsumer(r, &s.Consumers[i], s, h)
	}
}

func (r *Stream) detail() *Detail {
	config := *r.config
	config.Metadata = withoutUserValues(config.Metadata)
	d := &Detail{Config: document(&config), Commands: streamCommands(config.Name)}
	if r.info == nil {
		return d
	}

	if r.DeadLetters > 0 {
		d.Commands = append(deadLetterCommands(config.Name), d.Commands...)
	}

	state := &r.info.State
	d.State = document(map[string]any{
		"created": r.info.Created, "first_seq": state.FirstSeq, "first_ts": state.FirstTime, "last_seq": state.LastSeq, "last_ts": state.LastTime,
		"num_subjects": state.NumSubjects, "num_deleted": state.NumDeleted,
	})
	d.Limits = []Limit{
		{"Messages", "max_msgs", state.Msgs, positive(config.MaxMsgs), ""},
		{"Size", "max_bytes", state.Bytes, positive(config.MaxBytes), inBytes},
		{"Consumers", "max_consumers", uint64(r.Consumers), positive(config.MaxConsumers), ""},
	}
	return d
}

// withoutUserValues keeps the metadata that configures the server. Applications may put anything into the rest, secrets too.
func withoutUserValues(metadata map[string]string) map[string]string {
	shown := map[string]string{}
	for key, value := range metadata {
		if strings.HasPrefix(key, jsapi.ExtensionPrefix) {
			shown[key] = value
		} else if !strings.HasPrefix(key, "_") {
			shown[key] = "(not shown)"
		}
	}
	return shown
}
