package jsapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// PullRequest is the body of CONSUMER.MSG.NEXT (ADR-13, ADR-42).
type PullRequest struct {
	Expires       time.Duration `json:"expires,omitempty"`
	Batch         int           `json:"batch,omitempty"`
	MaxBytes      int           `json:"max_bytes,omitempty"`
	NoWait        bool          `json:"no_wait,omitempty"`
	IdleHeartbeat time.Duration `json:"idle_heartbeat,omitempty"`
	Group         string        `json:"group,omitempty"`
	MinPending    int64         `json:"min_pending,omitempty"`
	MinAckPending int64         `json:"min_ack_pending,omitempty"`
	ID            string        `json:"id,omitempty"`
	Priority      int           `json:"priority,omitempty"`
	// Served is set by a server that repeats a request with NoWait at a new leader, if the client has got a message for it. The rest of the
	// request then does not wait for a first message.
	Served bool `json:"weir_served,omitempty"`
	// Plain is set if the body was no JSON object. Such a request needs no priority group.
	Plain bool `json:"-"`
}

// Statuses that end or accompany a pull request or a direct get. Clients compare code and text.
const (
	StatusIdleHeartbeat     = "100 Idle Heartbeat"
	StatusFlowControl       = "100 FlowControl Request"
	StatusEndOfBatch        = "204 EOB"
	StatusNoMessages        = "404 No Messages"
	StatusMessageNotFound   = "404 Message Not Found"
	StatusNoResults         = "404 No Results"
	StatusRequestTimeout    = "408 Request Timeout"
	StatusRequestsPending   = "408 Requests Pending"
	StatusEmptyRequest      = "408 Empty Request"
	StatusBadRequest        = "408 Bad Request"
	StatusMalformedRequest  = "408 Malformed Request"
	StatusMaxWaiting        = "409 Exceeded MaxWaiting"
	StatusSizeExceeded      = "409 Message Size Exceeds MaxBytes"
	StatusBatchCompleted    = "409 Batch Completed"
	StatusConsumerDeleted   = "409 Consumer Deleted"
	StatusLeadershipChange  = "409 Leadership Change"
	StatusServerShutdown    = "409 Server Shutdown"
	StatusPushBased         = "409 Consumer is push based"
	StatusPinMismatch       = "423 Nats-Pin-Id mismatch"
	StatusWrongPin          = "423 Nats-Wrong-Pin-Id"
	StatusRequiredAPILevel  = "412 Required Api Level"
	StatusTooManyResults    = "413 Too Many Results"
	statusBadPull           = "400 Bad Request - "
	statusHeartbeatTooLarge = statusBadPull + "heartbeat value too large"
	statusNotOverflow       = statusBadPull + "Not a Overflow Priority consumer"
	statusNotPinned         = statusBadPull + "Not a Pinned Client Priority consumer"
	statusPriorityRange     = statusBadPull + "Priority must be between 0 and 9"
	statusGroupMissing      = statusBadPull + "Priority Group missing"
	statusGroupInvalid      = statusBadPull + "Invalid Priority Group"
)

const priorityMax = 9

// ParsePullRequest parses the body of CONSUMER.MSG.NEXT: a batch size or a JSON object. Anything else, and a batch size below one, requests one
// message. A non-empty status rejects the request.
func ParsePullRequest(body []byte) (r PullRequest, status string) {
	body, tooLarge := CheckRequestSize(body)
	if tooLarge != nil {
		return PullRequest{}, statusBadPull + tooLarge.Error()
	}
	body = bytes.TrimSpace(body)
	switch {
	case len(body) == 0:
	case body[0] == '{':
		if err := json.Unmarshal(body, &r); err != nil {
			return PullRequest{}, statusBadPull + err.Error()
		}
		if r.IdleHeartbeat > 0 && r.IdleHeartbeat > r.Expires/2 {
			return PullRequest{}, statusHeartbeatTooLarge
		}
	default:
		if n, err := strconv.Atoi(string(body)); err == nil {
			r.Batch = n
		}
	}
	r.Plain = len(body) == 0 || body[0] != '{'
	r.Batch = max(r.Batch, 1)
	r.MaxBytes = max(r.MaxBytes, 0)
	r.IdleHeartbeat = max(r.IdleHeartbeat, 0)
	return r, ""
}

// Check validates the request against the consumer's configuration. A non-empty status rejects it.
func (r *PullRequest) Check(config *ConsumerConfig) (status string) {
	switch {
	case config.Push():
		return StatusPushBased
	case config.MaxBatch > 0 && r.Batch > config.MaxBatch:
		return fmt.Sprintf("409 Exceeded MaxRequestBatch of %d", config.MaxBatch)
	case config.MaxExpires > 0 && r.Expires > config.MaxExpires:
		return fmt.Sprintf("409 Exceeded MaxRequestExpires of %v", config.MaxExpires)
	case config.MaxBytes > 0 && r.MaxBytes > config.MaxBytes:
		return fmt.Sprintf("409 Exceeded MaxRequestMaxBytes of %d", config.MaxBytes)
	case (r.MinPending != 0 || r.MinAckPending != 0) && config.PriorityPolicy != PriorityOverflow:
		return statusNotOverflow
	case r.ID != "" && config.PriorityPolicy != PriorityPinnedClient:
		return statusNotPinned
	case r.Priority < 0 || r.Priority > priorityMax:
		return statusPriorityRange
	case r.Plain:
	case config.PriorityPolicy != PriorityNone && r.Group == "":
		return statusGroupMissing
	case config.PriorityPolicy != PriorityNone && !slices.Contains(config.PriorityGroups, r.Group):
		return statusGroupInvalid
	}
	return ""
}
