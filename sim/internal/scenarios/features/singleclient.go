package features

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/sim/internal/excuse"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/spec/oracle"
)

// SingleClientRow is streams with one client each, whose answers the oracle predicts.
var SingleClientRow = scenario.Row{
	Name: "single-client", PerMille: 250, Key: "solos",
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	In:       func(p *plan.Plan) bool { return len(p.Solos) > 0 },
	Draw:     drawSingleClients,
	Start:    startSingleClients,
}

var (
	stepKinds = []string{
		plan.StepPublish, plan.StepRead, plan.StepInfo, plan.StepUpdate, plan.StepPurge, plan.StepDelete,
		plan.StepConsumer, plan.StepFetch, plan.StepAck,
	}
	stepWeights = map[string]int{
		plan.StepPublish: 40, plan.StepRead: 6, plan.StepInfo: 4, plan.StepUpdate: 12, plan.StepPurge: 2, plan.StepDelete: 3,
		plan.StepConsumer: 12, plan.StepFetch: 15, plan.StepAck: 12,
	}
)

func drawSingleClients(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	for i := range r.Between(1, 2) {
		s := plan.SingleClient{
			Name: fmt.Sprintf("SOLO%d", i), Memory: r.Chance(400),
			AtMillis: int64(r.Below(int(p.HealMillis/2) + 1)), EveryMillis: int64(r.LogBetween(1, 60)),
		}
		if p.Nodes > 1 {
			s.Replicas = keyed.Pick(r, 1, 3, 3)
			if plan.DestroysData(p) {
				s.Replicas = 3
			}
		}
		if r.Chance(500) {
			// Reuse the name of a stream in the other account to test isolation.
			s.Name, s.Account = p.Streams[0].Name, fmt.Sprintf("TENANT%d", i)
			s.AccountBytes = r.LogBetween(plan.SingleClientMaxBytes, 2*plan.SingleClientMaxBytes) * max(s.Replicas, 1)
		}
		for range r.LogBetween(10, 60) {
			s.Steps = append(s.Steps, plan.SingleClientStep{Kind: keyed.Weighted(r, stepKinds, stepWeights), Draw: r.Uint64() >> 32})
		}
		p.Solos = append(p.Solos, s)
	}
	if r.Chance(hoardsPerMille) {
		p.Solos = append(p.Solos, drawHoarder(p, r))
	}
}

func startSingleClients(e *scenario.Env) scenario.Running {
	var all []*SingleClient
	for i := range e.Plan.Solos {
		spec := &e.Plan.Solos[i]
		all = append(all, StartSingleClient(e.Connect(spec.Account), e.Plan, spec))
	}

	busy := func(s *SingleClient) bool { return !s.Done() }
	return scenario.Running{Done: func() bool { return !slices.ContainsFunc(all, busy) }}
}

// SingleClient is the only client of a stream. Every request is idempotent and repeated until it gets a definite answer, so the client always knows
// the stream's state and can compare each answer with the oracle's.
type SingleClient struct {
	client scenario.Client
	spec   *plan.SingleClient
	plan   *plan.Plan

	model     *oracle.Stream
	config    map[string]any // as last requested
	consumers []*modelConsumer
	step      int
	ids       int
	lastID    string // header of the last message that was stored
	lastSeq   uint64 // and its sequence
	life      uint32 // incarnation of the single server that gave the last answer

	// repeated says that the request in progress was sent before without an answer: the first may still arrive.
	repeated bool
	// repeats counts all such repetitions. strayBytes is the size of those of publishes, which can be in the leader's log at any later time.
	repeats    int
	strayBytes uint64
	// fixed forbids further updates: an earlier one may still arrive.
	fixed bool
	// over ends the comparison: what may still arrive would change the stream.
	over bool
	done bool
}

// modelTime is the time of everything in the model: nothing that depends on time is compared.
const modelTime = 1

// never is a duration that no run reaches, also when its clocks are set forward: 100 days in nanoseconds.
const never = 100 * 24 * 3600 * second

// StartSingleClient runs one of the single clients of p on a client that nothing else uses.
func StartSingleClient(client scenario.Client, p *plan.Plan, spec *plan.SingleClient) *SingleClient {
	s := &SingleClient{client: client, plan: p, spec: spec}
	client.At(spec.AtMillis*1_000_000, s.create)
	return s
}

// Done reports whether all steps and the final comparison have ended.
func (s *SingleClient) Done() bool { return s.done }

// wrong notes an answer that is not that of the model, and ends the comparison.
func (s *SingleClient) wrong(class, format string, args ...any) {
	s.client.Wrong(class, s.spec.Name+": "+format, args...)
	s.over = true
}

// insist sends a request until decided accepts an answer. An answer that no fault has touched must decide.
func (s *SingleClient) insist(r scenario.Request, decided func(m *scenario.Answer) bool) {
	s.client.Once(r, func(m *scenario.Answer) {
		if m != nil {
			s.restarted()
			if decided(m) {
				s.repeated = false
				return
			}
			if !s.client.Disturbed() {
				s.wrong("unserved", "step %d: %s %q was answered with status %d, %q", s.step, r.Subject, r.Body, m.Status, m.Payload)
			}
		}
		if s.client.Rotten() || s.over {
			s.done = true // damaged data is not served
			return
		}
		s.repeated = true
		s.repeats++
		s.client.Later(func() { s.insist(r, decided) })
	})
}

// api sends a request to the API until an answer decides it.
func (s *SingleClient) api(subject string, body any, next func(a *singleClientAnswer)) {
	data, err := json.Marshal(body)
	if err != nil {
		panic("scenario: a request of a single client cannot be encoded: " + err.Error())
	}
	if body == nil {
		data = nil
	}
	s.insist(scenario.Request{Subject: "$JS.API." + subject, Body: data}, func(m *scenario.Answer) bool {
		var a singleClientAnswer
		if !a.decode(m) || a.Error != nil && a.Error.ErrCode == response.NoPeers {
			return false
		}
		next(&a)
		return true
	})
}

// singleClientAnswer is the answer to a request of a single client.
type singleClientAnswer struct {
	Error     *response.Error      `json:"error"`
	Seq       uint64               `json:"seq"`
	Duplicate bool                 `json:"duplicate"`
	Purged    uint64               `json:"purged"`
	State     response.StreamState `json:"state"`
	Config    json.RawMessage      `json:"config"`

	Delivered   response.SeqPair `json:"delivered"`
	AckFloor    response.SeqPair `json:"ack_floor"`
	AckPending  int              `json:"num_ack_pending"`
	Redelivered int              `json:"num_redelivered"`
	Pending     uint64           `json:"num_pending"`
}

// decode reports whether the message decides the request.
func (a *singleClientAnswer) decode(m *scenario.Answer) bool {
	return m.Status == 0 && json.Unmarshal(m.Payload, a) == nil && (a.Error == nil || a.Error.Definite())
}

// code is the error code of the answer, 0 when there is no error.
func (a *singleClientAnswer) code() int {
	if a.Error == nil {
		return 0
	}
	return a.Error.ErrCode
}

// restarted empties the model of a memory stream when the single server that holds it was started again.
func (s *SingleClient) restarted() {
	if life := s.client.Incarnation(); life != s.life {
		s.life = life
		if s.spec.Memory && s.model != nil && s.plan.Machines() == 1 {
			s.model, s.consumers = oracle.New(s.model.Config), nil
			s.lastID = ""
		}
	}
}

func (s *SingleClient) create() {
	storage := "file"
	if s.spec.Memory {
		storage = "memory"
	}
	s.config = map[string]any{
		"name": s.spec.Name, "subjects": []string{s.spec.Name + ".>"}, "storage": storage, "retention": "limits", "discard": "old",
		"allow_direct": true, "num_replicas": max(s.spec.Replicas, 1), "duplicate_window": never,
	}
	s.api("STREAM.CREATE."+s.spec.Name, s.config, func(a *singleClientAnswer) {
		if config := s.configured(a, "create"); config != nil {
			s.model = oracle.New(config)
		}
		s.proceed()
	})
}

// configured returns the configuration in an answer, or nil if it differs from the requested one.
func (s *SingleClient) configured(a *singleClientAnswer, what string) *jsapi.StreamConfig {
	config := new(jsapi.StreamConfig)
	if a.Error != nil || json.Unmarshal(a.Config, config) != nil {
		s.wrong("solo-refused", "step %d: %s of %v was answered with %+v", s.step, what, s.config, a.Error)
		return nil
	}
	if field := differing(s.config, a.Config); field != "" {
		s.wrong("solo-config", "step %d: %s asked for %s %v, and the answer is %s", s.step, what, field, s.config[field], a.Config)
		return nil
	}
	return config
}

// differing returns the first field in which an answer differs from the request, or "".
func differing(asked map[string]any, answered json.RawMessage) string {
	var has map[string]json.RawMessage
	if json.Unmarshal(answered, &has) != nil {
		return "all"
	}
	for _, field := range slices.Sorted(maps.Keys(asked)) {
		want, err := json.Marshal(asked[field])
		if err != nil || len(has[field]) > 0 && !bytes.Equal(want, has[field]) {
			return field
		}
	}
	return ""
}

// proceed begins the next step, at once when the faults are over.
func (s *SingleClient) proceed() {
	if s.over || s.step == len(s.spec.Steps) {
		s.finish()
		return
	}
	at := s.client.Now()
	if !s.client.Steady() {
		at += s.spec.EveryMillis * 1_000_000
	}
	s.client.At(at, func() {
		step := &s.spec.Steps[s.step]
		s.step++
		s.perform(step.Kind, keyed.Key(step.Draw).Rand("solo"))
	})
}

func (s *SingleClient) perform(kind string, r *keyed.Rand) {
	switch kind {
	case plan.StepPublish:
		s.publish(r)
	case plan.StepRead:
		s.read(uint64(r.Between(1, int(s.model.Last)+1)), s.proceed)
	case plan.StepInfo:
		s.info(s.proceed)
	case plan.StepUpdate:
		s.update(r)
	case plan.StepPurge:
		s.purge(r)
	case plan.StepDelete:
		s.remove(r)
	case plan.StepHoard:
		s.hoard(r)
	default:
		s.consume(kind, r)
	}
}

// finish compares everything that the stream holds in the end.
func (s *SingleClient) finish() {
	if s.over || s.model == nil {
		s.done = true
		return
	}
	steps := []func(func()){s.info}
	for seq := max(s.model.First, 1); seq <= s.model.Last; seq++ {
		steps = append(steps, func(done func()) { s.read(seq, done) })
	}
	for _, c := range s.consumers {
		steps = append(steps, func(done func()) { s.consumerInfo(c, done) })
	}
	scenario.InTurn(steps, func() { s.done = true })
}

// subject draws one of the subjects that the stream may capture.
func (s *SingleClient) subject(r *keyed.Rand) string {
	return s.spec.Name + "." + keyed.Pick(r, "a", "b", "c")
}

// captures reports whether the stream captures a subject.
func (s *SingleClient) captures(subject string) bool {
	return slices.ContainsFunc(s.model.Config.Subjects, func(p string) bool { return p == subject || p == s.spec.Name+".>" })
}

// reusedIDs is how many of 1000 publishes have the id of the one before.
const reusedIDs = 80

func (s *SingleClient) publish(r *keyed.Rand) {
	if s.ids == 0 || !r.Chance(reusedIDs) {
		s.ids++
	}
	size := r.Exp(60)
	if s.spec.AccountBytes > 0 {
		size *= 4 // a few messages fill the account, before updates limit the stream
	}
	subject, payload := s.subject(r), bytes.Repeat([]byte("x"), size)
	header := fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", s.ids)
	repeatsBefore := s.repeats
	s.insist(scenario.Request{Subject: subject, Header: []byte(header), Body: payload}, func(m *scenario.Answer) bool {
		var a singleClientAnswer
		captured := s.captures(subject)
		switch {
		case m.Status == response.NoResponders && !captured:
			s.over = s.repeated // the first may arrive after another update
			s.proceed()
			return true
		case !a.decode(m):
			return false
		case !captured:
			s.wrong("solo-captured", "step %d: a message on %s was answered with %s, the subjects are %v", s.step, subject, m.Payload, s.model.Config.Subjects)
			s.proceed()
			return true
		}

		size := s.model.Size(subject, header, string(payload))
		s.strayBytes += uint64(s.repeats-repeatsBefore) * size
		// A repetition counts against the account until it is applied, and found to be a duplicate.
		crowdedOut := !s.exceedsAccount(size) && s.exceedsAccount(size+s.strayBytes)
		if a.code() == int(jsapi.CodeAccountResourcesExceeded) && (s.repeated || crowdedOut) {
			s.over = s.over || s.repeated // the first attempt may have taken the space
			s.proceed()
			return true
		}
		// A full account acknowledges a duplicate without asking the stream, whose limits might refuse it.
		if crowdedOut && s.stored(header) && a.code() == 0 && a.Seq == s.lastSeq {
			s.proceed()
			return true
		}

		ack, refused := s.store(subject, header, string(payload), jsapi.Code(a.code()))
		code := 0
		if refused != nil {
			code = int(refused.ErrCode)
			s.over = s.repeated // the first may arrive when there is space
		}
		if a.code() != code || a.Seq != ack.Seq {
			s.wrong("solo-publish", "step %d: a message on %s was answered with %s, want %+v %v", s.step, subject, m.Payload, ack, refused)
		}
		s.proceed()
		return true
	})
}

// store publishes to the model, within what the account may store. Where a correct server has two answers, it follows the given one.
func (s *SingleClient) store(subject, header, payload string, answer jsapi.Code) (oracle.PubAck, *jsapi.Error) {
	defer func(version rules.Version) { s.model.Version = version }(s.model.Version)
	s.model.Version = rules.Latest

	if s.exceedsAccount(s.model.Size(subject, header, payload)) {
		overQuota := answer == jsapi.CodeAccountResourcesExceeded
		if s.stored(header) && (answer == 0 || overQuota) { // the stream need not be asked, so its own limits need not apply
			return oracle.PubAck{Seq: s.lastSeq, Duplicate: true}, nil
		}

		// A leader only estimates what a message displaces. It has to be right if the stream does not grow, and nothing else is under way.
		growth, kept := s.growth(subject, header, payload)
		mustRefuse := growth > 0 && s.exceedsAccount(growth)
		mayRefuse := growth > 0 || !kept || s.strayBytes > 0
		if mustRefuse || mayRefuse && overQuota {
			if !mustRefuse {
				s.client.Excuse(excuse.RefusedAtLimit)
			}
			return oracle.PubAck{}, jsapi.CodeAccountResourcesExceeded.Err()
		}
	}

	before := s.model.Last
	ack, refused := s.model.Publish(modelTime, subject, header, payload)
	if s.model.Last > before {
		s.lastID, s.lastSeq = header, ack.Seq
	}
	return ack, refused
}

// growth returns by how many bytes a publish would make the stream grow, and whether the stream would then hold the message.
func (s *SingleClient) growth(subject, header, payload string) (bytes uint64, kept bool) {
	trial := *s.model
	trial.Messages = slices.Clone(trial.Messages)
	trial.Consumers = nil
	_, refused := trial.Publish(modelTime, subject, header, payload)
	return max(trial.Bytes(), s.model.Bytes()) - s.model.Bytes(), refused == nil && trial.Get(s.model.Last+1) != nil
}

// exceedsAccount reports whether the account may not store that many further bytes in the stream.
func (s *SingleClient) exceedsAccount(more uint64) bool {
	return s.spec.AccountBytes > 0 && (s.model.Bytes()+more)*uint64(max(s.spec.Replicas, 1)) > uint64(s.spec.AccountBytes)
}

// stored reports whether a message with the header, which is an id alone, is known.
func (s *SingleClient) stored(header string) bool { return header == s.lastID }

// read reads a message by its sequence.
func (s *SingleClient) read(seq uint64, done func()) {
	ask := scenario.Request{Subject: "$JS.API.DIRECT.GET." + s.spec.Name, Body: fmt.Appendf(nil, `{"seq":%d}`, seq)}
	s.insist(ask, func(m *scenario.Answer) bool {
		if m.Status != 0 && m.Status != 404 {
			return false
		}
		want := s.model.Get(seq)
		switch {
		case want == nil && m.Status == 404:
		case want == nil || m.Status == 404:
			s.wrong("solo-read", "step %d: the read of message %d was answered with status %d, want %+v", s.step, seq, m.Status, want)
		case response.Field(m.Header, "Nats-Subject") != want.Subject || string(m.Payload) != want.Payload || response.Field(m.Header, "Nats-Sequence") != strconv.FormatUint(seq, 10):
			s.wrong("solo-read", "step %d: message %d is %q %q, want %+v", s.step, seq, m.Header, m.Payload, want)
		}
		done()
		return true
	})
}

func (s *SingleClient) info(done func()) {
	s.api("STREAM.INFO."+s.spec.Name, nil, func(a *singleClientAnswer) {
		want := response.StreamState{Messages: uint64(len(s.model.Messages)), Bytes: s.model.Bytes(), First: s.model.First, Last: s.model.Last}
		if a.Error != nil || a.State != want {
			s.wrong("solo-state", "step %d: the state is %+v %+v, want %+v", s.step, a.State, a.Error, want)
		} else {
			s.configured(a, "info")
		}
		done()
	})
}

// update changes subjects and limits.
func (s *SingleClient) update(r *keyed.Rand) {
	if s.fixed {
		s.proceed()
		return
	}
	before := s.config
	s.config = maps.Clone(before)
	s.config["description"] = fmt.Sprintf("step %d", s.step)
	name := s.spec.Name
	switch r.Below(5) {
	case 0:
		s.config["subjects"] = keyed.Pick(r, []string{name + ".>"}, []string{name + ".a"}, []string{name + ".a", name + ".b"}, []string{name + ".b", name + ".c"})
	case 1:
		s.config["max_msgs"] = keyed.Pick(r, -1, r.Between(1, 12))
	case 2:
		s.config["max_bytes"] = keyed.Pick(r, -1, r.Between(100, plan.SingleClientMaxBytes))
	case 3:
		s.config["max_msgs_per_subject"] = keyed.Pick(r, -1, r.Between(1, 4))
	case 4:
		s.config["max_msg_size"] = keyed.Pick(r, -1, r.Between(30, 100))
	}
	s.config["discard"] = keyed.Pick(r, "old", "old", "new")
	limited, _ := s.config["max_msgs_per_subject"].(int)
	s.config["discard_new_per_subject"] = s.config["discard"] == "new" && limited > 0 && r.Chance(500)
	s.api("STREAM.UPDATE."+name, s.config, func(a *singleClientAnswer) {
		s.fixed = s.repeated
		if config := s.configured(a, "update"); config != nil {
			s.model.Update(config)
		}
		s.proceed()
	})
}

// purge removes what lies below a sequence, of one subject or of all.
func (s *SingleClient) purge(r *keyed.Rand) {
	seq, filter := uint64(r.Between(2, int(s.model.Last)+3)), keyed.Pick(r, "", "", s.subject(r))
	s.api("STREAM.PURGE."+s.spec.Name, map[string]any{"seq": seq, "filter": filter}, func(a *singleClientAnswer) {
		purged, refused := s.model.Purge(filter, seq, 0)
		if a.Error != nil || refused != nil || a.Purged != purged && !s.repeated {
			s.wrong("solo-purge", "step %d: the purge of %q below %d was answered with %d %+v, want %d %v", s.step, filter, seq, a.Purged, a.Error, purged, refused)
		}
		s.over = s.over || s.repeated && seq > s.model.Last+1 // the first may arrive when there are more messages below seq
		s.proceed()
	})
}

func (s *SingleClient) remove(r *keyed.Rand) {
	seq := uint64(r.Between(1, int(s.model.Last)+1))
	s.api("STREAM.MSG.DELETE."+s.spec.Name, map[string]any{"seq": seq}, func(a *singleClientAnswer) {
		refused := s.model.Delete(seq)
		if (a.Error == nil) != (refused == nil) && !s.repeated {
			s.wrong("solo-delete", "step %d: the deletion of %d was answered with %+v, want %v", s.step, seq, a.Error, refused)
		}
		s.over = s.over || s.repeated && seq > s.model.Last // the first may arrive when the message exists
		s.proceed()
	})
}
