package jsapi

// Paged is the part of a request that selects a page.
type Paged struct {
	Offset int `json:"offset"`
}

// StreamConfigRequest is the body of STREAM.CREATE and STREAM.UPDATE.
type StreamConfigRequest struct {
	StreamConfig
	Pedantic bool `json:"pedantic,omitempty"`
}

// StreamInfoRequest is the body of STREAM.INFO.
type StreamInfoRequest struct {
	Paged
	DeletedDetails bool   `json:"deleted_details,omitempty"`
	SubjectsFilter string `json:"subjects_filter,omitempty"`
}

// StreamsRequest is the body of STREAM.NAMES and STREAM.LIST. Subject selects the streams whose subjects overlap it.
type StreamsRequest struct {
	Paged
	Subject string `json:"subject,omitempty"`
}

// SnapshotRequest is the body of STREAM.SNAPSHOT. The sizes are in bytes, 0 for the defaults.
type SnapshotRequest struct {
	DeliverSubject string `json:"deliver_subject"`
	NoConsumers    bool   `json:"no_consumers,omitempty"`
	ChunkSize      int    `json:"chunk_size,omitempty"`
	WindowSize     int    `json:"window_size,omitempty"`
	CheckMsgs      bool   `json:"jsck,omitempty"`
}

// RestoreRequest is the body of STREAM.RESTORE.
type RestoreRequest struct {
	Config StreamConfig `json:"config"`
	State  StreamState  `json:"state"`
	// Stage is set if the request is about a staged stream.
	Stage *StageRequest `json:"weir_stage,omitempty"`
	// ReplaceLost lets the restore take the name of a stream whose only replica is lost. That stream can still return with its volume.
	ReplaceLost bool `json:"weir_replace_lost,omitempty"`
	// Exchange is set if the restored stream is to take the place of one that works.
	Exchange *ExchangeRequest `json:"weir_exchange,omitempty"`
}

// PurgeRequest is the body of STREAM.PURGE. Sequence removes messages below it, Keep leaves the last messages.
type PurgeRequest struct {
	Sequence uint64 `json:"seq,omitempty"`
	Filter   string `json:"filter,omitempty"`
	Keep     uint64 `json:"keep,omitempty"`
}

// MsgDeleteRequest is the body of STREAM.MSG.DELETE.
type MsgDeleteRequest struct {
	Seq     uint64 `json:"seq"`
	NoErase bool   `json:"no_erase,omitempty"`
}

// MsgGetRequest is the body of STREAM.MSG.GET and DIRECT.GET.
type MsgGetRequest struct {
	Seq       uint64   `json:"seq,omitempty"`
	LastFor   string   `json:"last_by_subj,omitempty"`
	NextFor   string   `json:"next_by_subj,omitempty"`
	Batch     int      `json:"batch,omitempty"`
	MaxBytes  int      `json:"max_bytes,omitempty"`
	StartTime *Time    `json:"start_time,omitempty"`
	MultiLast []string `json:"multi_last,omitempty"`
	UpToSeq   uint64   `json:"up_to_seq,omitempty"`
	UpToTime  *Time    `json:"up_to_time,omitempty"`
	NoHeaders bool     `json:"no_hdr,omitempty"`
}

// ConsumerCreateRequest is the body of the CONSUMER.CREATE family.
type ConsumerCreateRequest struct {
	Stream   string         `json:"stream_name"`
	Config   ConsumerConfig `json:"config"`
	Action   ConsumerAction `json:"action"`
	Pedantic bool           `json:"pedantic,omitempty"`
}

// LongList implements longlist.Holder.
func (r *ConsumerCreateRequest) LongList() (name string, list *[]string) { return r.Config.LongList() }

// ResetRequest is the body of CONSUMER.RESET; 0 goes back to the ack floor.
type ResetRequest struct {
	Seq uint64 `json:"seq,omitempty"`
}

// PauseRequest is the body of CONSUMER.PAUSE; without a time the consumer resumes.
type PauseRequest struct {
	PauseUntil Time `json:"pause_until,omitempty"`
}

// UnpinRequest is the body of CONSUMER.UNPIN.
type UnpinRequest struct {
	Group string `json:"group"`
}

// StepDownRequest is the body of the LEADER.STEPDOWN requests, which may be empty.
type StepDownRequest struct {
	Placement *Placement `json:"placement,omitempty"`
}

// PeerRequest is the body of the PEER.REMOVE and PEER.EVACUATE requests. Peer is the name of a server or its short id.
type PeerRequest struct {
	Peer string `json:"peer"`
}

// ServerRequest is the body of SERVER.REMOVE and SERVER.EVACUATE. The short ID in Peer takes precedence over the name.
type ServerRequest struct {
	Server string `json:"peer"`
	Peer   string `json:"peer_id,omitempty"`
}

// RescueRequest is the body of META.RESCUE.
type RescueRequest struct {
	// QuorumNeeded is the least number of voters that must take part.
	QuorumNeeded int `json:"quorum_needed"`
	// Account and Stream select a stream in place of the catalog. nats-server does not have them.
	Account string `json:"account,omitempty"`
	Stream  string `json:"stream,omitempty"`
}

// RescueResponse answers META.RESCUE.
type RescueResponse struct {
	Response
	Server     string `json:"server"`
	ServerID   string `json:"server_id"`
	PrevQuorum int    `json:"prev_quorum,omitempty"`
	NewQuorum  int    `json:"new_quorum,omitempty"`
	// Lost names the servers that were given up. nats-server does not have it.
	Lost []string `json:"lost,omitempty"`
}

// MoveRequest is the body of ACCOUNT.STREAM.MOVE. Server is the server to leave; the other fields select the destination.
type MoveRequest struct {
	Server  string   `json:"server,omitempty"`
	Cluster string   `json:"cluster,omitempty"`
	Domain  string   `json:"domain,omitempty"`
	Tags    []string `json:"tags,omitempty"`
}
