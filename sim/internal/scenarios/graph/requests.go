package graph

import (
	"encoding/json"
	"slices"
	"time"

	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

type (
	// Client is a connection to the simulated servers.
	Client  = scenario.Client
	request = scenario.Request
	answer  = scenario.Answer
	object  = map[string]any
)

// reply holds the members of API responses that owners read.
type reply struct {
	Error  *response.Error      `json:"error"`
	Seq    uint64               `json:"seq"`
	State  response.StreamState `json:"state"`
	Mirror struct {
		Error *response.Error `json:"error"`
	} `json:"mirror"`
	Consumers []listedConsumer `json:"consumers"`
	Message   struct {
		Subject string `json:"subject"`
		Seq     uint64 `json:"seq"`
		Header  []byte `json:"hdrs"`
		Data    []byte `json:"data"`
	} `json:"message"`
}

// The error codes that owners tell apart.
const (
	consumerInvalid     = 10012
	messageNotFound     = 10037
	streamInvalid       = 10052
	messageDeleteFailed = 10057
	streamNotFound      = 10059
	streamUpdateFailed  = 10069
	purgeFailed         = 10110
	identityMismatch    = 10225
)

func encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic("graph: a request cannot be encoded: " + err.Error())
	}
	return data
}

// convert returns the typed view of a configuration.
func convert[T any](config object) *T {
	typed := new(T)
	if err := json.Unmarshal(encode(config), typed); err != nil {
		panic("graph: a configuration has a member of the wrong type: " + err.Error())
	}
	return typed
}

// once sends a request to the API. It returns nil without a response.
func (o *owner) once(subject string, body object) *reply {
	r := request{Subject: "$JS.API." + subject, Wait: scenario.AnswerMax}
	if body != nil {
		r.Body = encode(body)
	}
	return parse(o.client.Request(r))
}

func parse(a *answer) *reply {
	r := new(reply)
	if a == nil || a.Status != 0 || json.Unmarshal(a.Payload, r) != nil {
		return nil
	}
	return r
}

// query repeats a read until it succeeds or fails with the expected error code, which is 0 for none.
func (o *owner) query(subject string, body object, expected int) *reply {
	for {
		r := o.once(subject, body)
		if r != nil && (r.Error == nil || r.Error.ErrCode == expected) {
			return r
		}
		o.client.Retry()
	}
}

// change repeats an idempotent request until it is carried out or refused. It returns the refusal, or nil.
//
// An attempt without a clear outcome may still take effect at any time while there are faults, and would undo a later change. So it leaves
// the owner in doubt, in which it makes no other change.
func (o *owner) change(subject string, body object) (refusal *response.Error) {
	for {
		r := o.once(subject, body)
		if r != nil && (r.Error == nil || isRefusal(r.Error)) {
			return r.Error
		}

		o.doubtAt = o.client.Now()
		if r != nil && o.client.Steady() && r.Error.IsUnconfirmedDeletion() {
			return nil
		}
		o.client.Retry()
	}
}

// isRefusal reports whether an error proves that this attempt has changed nothing.
func isRefusal(e *response.Error) bool {
	return e.Code < 500 || slices.Contains([]int{consumerInvalid, streamInvalid, messageDeleteFailed, streamUpdateFailed, purgeFailed}, e.ErrCode)
}

// Bounds on how long a request can be under way without faults: after it was given up, and after the faults have ended.
const (
	lateAfterDoubtMax  = 15 * time.Second
	lateAfterFaultsMax = 2 * time.Second
)

// awaitCertainty waits until the faults have ended and no request can take effect any more.
func (o *owner) awaitCertainty() {
	o.client.AwaitSteady()
	if o.doubtAt == 0 {
		return
	}

	o.client.SleepUntil(max(o.doubtAt+int64(lateAfterDoubtMax), o.client.Now()+int64(lateAfterFaultsMax)))
	o.doubtAt = 0
	for _, s := range o.incarnations {
		s.clearedAt = min(s.clearedAt, o.client.Now())
	}
}
