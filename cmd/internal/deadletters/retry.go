package deadletters

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/nats.go"

	"weir/model/header"
	"weir/model/jsapi"
)

// A round publishes up to this many retries, or bytes of them, with few fsyncs, and then removes their dead letters.
const (
	roundLetters = 256
	roundBytes   = 8 << 20
)

// Result says what has become of the dead letters of a retry.
type Result struct {
	// Retried were stored again and removed. Gone had been removed by somebody else before their turn.
	Retried int `json:"retried"`
	Gone    int `json:"gone"`
	// Kept are still in their stream, in the order of their sequences.
	Kept []Kept `json:"kept"`
}

// Kept is a dead letter that could not be retried.
type Kept struct {
	Seq     uint64 `json:"seq"`
	Subject string `json:"subject"`
	Why     string `json:"why"`
}

// SideEffects is what retries do besides reaching the consumers at which their messages failed. Both lists are sorted.
type SideEffects struct {
	// Readers describes the others who would get the messages again.
	Readers []string
	// Twice names the streams that still have an original, and so would have that message twice.
	Twice []string
}

// retry is one call of Client.Retry.
type retry struct {
	*Client
	home   *stream
	result Result
	// serverRetries says whether the server lets a stream store its retries. It is nil until the server has been asked.
	serverRetries *bool
}

// Retry stores the messages of dead letters of one stream again under their original subjects, in their order. Where the stream cannot do
// that by itself, Retry publishes a message, and removes the dead letter only after a stream has confirmed it. So it may be killed at any time.
//
// If the retries have any SideEffects, Retry first passes those to confirm, and changes nothing if that returns an error. confirm may be nil.
// The result is also valid beside an error.
func (c *Client) Retry(name string, letters []Letter, confirm func(SideEffects) error) (Result, error) {
	r := &retry{Client: c, result: Result{Kept: []Kept{}}}
	err := r.run(name, letters, confirm)
	slices.SortFunc(r.result.Kept, func(a, b Kept) int { return cmp.Compare(a.Seq, b.Seq) })
	return r.result, err
}

func (r *retry) run(name string, letters []Letter, confirm func(SideEffects) error) (err error) {
	if r.home, err = r.stream(name); err != nil {
		return err
	}
	if len(letters) > 0 && (r.home.DenyDelete || r.home.Sealed) {
		return fmt.Errorf("%s is sealed or has deny_delete, so a retry could not remove its dead letters; nothing was changed", name)
	}
	byTarget, err := r.plan(letters, confirm)
	if err != nil {
		return err
	}

	progress := r.beginProgress(name, "retrying", uint64(len(letters)))
	for _, target := range slices.Sorted(maps.Keys(byTarget)) {
		for waiting := byTarget[target]; len(waiting) > 0; {
			if target == inPlace {
				waiting, err = r.roundInPlace(waiting)
			} else {
				waiting, err = r.round(r.streams[target], waiting)
			}
			if err != nil {
				return err
			}
			progress.report(r.result.Retried + r.result.Gone + len(r.result.Kept))
		}
	}
	return nil
}

// inPlace stands for the name of a stream in the plan for the retries that are not published.
const inPlace = ""

// plan groups the dead letters by the names of the streams that will take their retries, and has the user confirm.
func (r *retry) plan(letters []Letter, confirm func(SideEffects) error) (map[string][]*Letter, error) {
	byTarget, bystanders := map[string][]*Letter{}, map[string]bool{}
	stored := originals{}
	for i := range letters {
		l := &letters[i]
		stays, err := r.retriesInPlace(l)
		way := route{target: r.home, queue: r.home}
		if err == nil && !stays {
			way, err = r.route(r.home, l)
		}
		if err != nil {
			return nil, err
		}
		if way.obstacle != "" {
			r.keep(l, way.obstacle)
			continue
		}
		target := way.target.Name
		if stays {
			target = inPlace
		}
		byTarget[target] = append(byTarget[target], l)

		if confirm != nil {
			others, err := r.bystanders(way, l)
			if err != nil {
				return nil, err
			}
			for _, other := range others {
				bystanders[other] = true
			}
			stored.add(way, l)
		}
	}

	twice, err := r.streamsWith(stored)
	if err == nil && len(bystanders)+len(twice) > 0 {
		err = confirm(SideEffects{Readers: slices.Sorted(maps.Keys(bystanders)), Twice: twice})
	}
	return byTarget, err
}

func (r *retry) keep(l *Letter, why string) {
	r.result.Kept = append(r.result.Kept, Kept{Seq: l.Seq, Subject: l.Subject, Why: why})
}

// round deals with at least one of the first waiting dead letters, and returns the rest.
func (r *retry) round(target *stream, waiting []*Letter) (rest []*Letter, err error) {
	room, err := r.measure(target)
	if err != nil {
		return nil, err
	}

	most := roundLetters
	if r.result.Retried == 0 {
		most = 1 // a user who may publish but not remove should learn so after one message
	}
	var admitted []*Letter
	for bytes := uint64(0); len(waiting) > 0 && len(admitted) < most && bytes < roundBytes; waiting = waiting[1:] {
		l := waiting[0]
		obstacle := room.admit(l)
		if obstacle != "" && len(admitted) > 0 {
			break // the removal of this round's dead letters may make room
		}
		if obstacle != "" {
			r.keep(l, obstacle)
			continue
		}
		admitted = append(admitted, l)
		bytes += l.retryBytes
	}

	stored, err := r.publish(room, admitted)
	if err != nil {
		return nil, err
	}
	return waiting, r.remove(stored)
}

// publish publishes the retries of dead letters, and returns the dead letters whose retries the stream has confirmed.
func (r *retry) publish(room *room, letters []*Letter) (stored []*Letter, err error) {
	wanted := make([]jsapi.MsgGetRequest, len(letters))
	for i, l := range letters {
		wanted[i].Seq = l.Seq
	}
	messages, err := r.get(r.home.Name, wanted)
	if err != nil {
		return nil, err
	}
	if err := r.measureSubjects(room, letters); err != nil {
		return nil, err
	}

	target := room.stream
	var sent []*Letter
	var retries []*nats.Msg
	for i, l := range letters {
		if messages[i] == nil || messages[i].Time != l.Time { // a new stream of the same name would reuse the sequence
			r.result.Gone++
			continue
		}
		if obstacle := room.admitOnSubject(l); obstacle != "" {
			r.keep(l, obstacle)
			continue
		}

		m := l.retry(messages[i])
		m.Header.Set(header.ExpectedStream, target.Name) // a mapping of the account could lead the subject elsewhere
		if target.MaxMsgsPerSubject == 1 {
			m.Header.Set(header.ExpectedLastSubjectSeq, "0")
		}
		sent, retries = append(sent, l), append(retries, m)
	}

	answers, err := r.exchange(retries)
	for i, a := range answers {
		if why := refusal(target, a); why != "" {
			r.keep(sent[i], why)
		} else {
			stored = append(stored, sent[i])
		}
	}
	return stored, err
}

// refusal returns why the answer to a retry does not prove that a stream has it, or "" if it does.
func refusal(target *stream, a answer) string {
	if errors.Is(a.unsent, nats.ErrMaxPayload) {
		return "with its headers, the retry exceeds the server's max_payload; raise that limit, and retry again"
	}
	if a.unsent != nil {
		return fmt.Sprintf("the retry cannot be sent: %v", a.unsent)
	}

	var ack struct {
		Error  *jsapi.Error `json:"error"`
		Stream string       `json:"stream"`
		Seq    uint64       `json:"seq"`
	}
	err := json.Unmarshal(a.data, &ack)
	switch {
	case err == nil && ack.Error != nil && ack.Error.ErrCode == jsapi.CodeStreamWrongLastSequence:
		return subjectFull(target)
	case err == nil && ack.Error != nil:
		return "the retry was refused: " + ack.Error.Description
	case err != nil || ack.Stream != target.Name || ack.Seq == 0:
		return fmt.Sprintf("a subscriber of its subject has answered before %s did, so the retry may or may not be stored", target.Name)
	}
	return ""
}

// remove deletes dead letters whose retries are stored.
func (r *retry) remove(letters []*Letter) error {
	requests := make([]*nats.Msg, len(letters))
	for i, l := range letters {
		requests[i] = r.request("STREAM.MSG.DELETE."+r.home.Name, jsapi.MsgDeleteRequest{Seq: l.Seq, NoErase: true})
	}
	responses, err := callAll[jsapi.SuccessResponse](r.Client, requests, jsapi.CodeSequenceNotFound, jsapi.CodeStreamMsgDeleteFailed)
	if err != nil {
		return err
	}

	// A deletion also fails if somebody else has removed the dead letter meanwhile, which the error does not always tell.
	for i, l := range letters {
		if responses[i] == nil {
			left, err := r.get(r.home.Name, []jsapi.MsgGetRequest{{Seq: l.Seq}})
			if err != nil {
				return err
			}
			if left[0] != nil {
				return fmt.Errorf("%s has refused to remove the dead letter %d, whose retry is stored", r.home.Name, l.Seq)
			}
		}
		r.result.Retried++
	}
	return nil
}
