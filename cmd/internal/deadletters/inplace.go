package deadletters

import (
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats.go"

	"weir/model/consumer"
	"weir/model/jsapi"
)

// A stream can store the retry of its own dead letter, in one write with the removal. Such a retry is never repeated, reaches no
// subscriber of the original subject and no stream before this one, and works although the stream takes that subject only from a source.

// roundSubjectBytes bounds the subjects in one request, which has to stay below max_payload.
const roundSubjectBytes = 16 << 10

// retriesInPlace reports whether the stream of a dead letter stores its retry.
func (r *retry) retriesInPlace(l *Letter) (bool, error) {
	if l.moved || !consumer.StoresRetry(r.home.StreamConfig, r.home.consumerConfigs(), l.StoredOn, l.Subject) {
		return false, nil
	}

	if r.serverRetries == nil {
		// No message has the sequence 0, so this only asks. Weir up to 0.13.0, and a server that cannot see the user's permissions,
		// answer with an error.
		answers, err := r.exchange([]*nats.Msg{r.retryRequest([]*Letter{{Subject: l.Subject}})})
		if err != nil {
			return false, err
		}
		var response jsapi.RetryResponse
		r.serverRetries = new(json.Unmarshal(answers[0].data, &response) == nil && len(response.Refusals) == 1)
	}
	return *r.serverRetries, nil
}

func (r *retry) retryRequest(letters []*Letter) *nats.Msg {
	var request jsapi.RetryRequest
	for _, l := range letters {
		request.Letters = append(request.Letters, jsapi.DeadLetterRef{Seq: l.Seq, Time: l.Time, Subject: []byte(l.Subject)})
	}
	return r.request("STREAM.MSG.DELETE."+r.home.Name, request)
}

// roundInPlace has the stream retry at least one of the first waiting dead letters, and returns the rest.
func (r *retry) roundInPlace(waiting []*Letter) (rest []*Letter, err error) {
	count, bytes, subjectBytes := 0, 0, 0
	for _, l := range waiting {
		bytes, subjectBytes = bytes+l.bytes, subjectBytes+len(l.Subject)
		if count > 0 && (count == jsapi.RetriesMax || bytes > jsapi.RetryBytesMax || subjectBytes > roundSubjectBytes) {
			break
		}
		count++
	}

	responses, err := callAll[jsapi.RetryResponse](r.Client, []*nats.Msg{r.retryRequest(waiting[:count])})
	if err != nil {
		return nil, err
	}
	refusals := responses[0].Refusals
	if len(refusals) != count {
		return nil, fmt.Errorf("%s has answered for %d of %d dead letters", r.home.Name, len(refusals), count)
	}

	for i, refusal := range refusals {
		switch {
		case refusal == nil:
			r.result.Retried++
		case jsapi.CodeNoMessageFound.Is(refusal):
			r.result.Gone++
		case jsapi.CodeClusterNotAvail.Is(refusal): // the next leader may still apply the retry
			err = fmt.Errorf("retry dead letter %d: %s", waiting[i].Seq, refusal.Description)
		default:
			r.keep(waiting[i], "the retry was refused: "+refusal.Description)
		}
	}
	return waiting[count:], err
}
