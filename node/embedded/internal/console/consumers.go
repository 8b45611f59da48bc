package console

import (
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Consumer is a row of the list of consumers.
type Consumer struct {
	Account     string `json:"account"`
	AccountID   string `json:"account_id"`
	Stream      string `json:"stream"`
	Name        string `json:"name"`
	Backlog     uint64 `json:"backlog"`
	AckPending  int    `json:"ack_pending"`
	Redelivered int    `json:"redelivered"`
	// Rate is the number of deliveries a second.
	Rate       float64  `json:"rate"`
	Reason     Reason   `json:"reason,omitempty"`
	Trouble    bool     `json:"trouble,omitempty"`
	Filters    []string `json:"filters,omitempty"`
	DeadLetter string   `json:"dead_letter,omitempty"`
	// DeadLetters counts the messages on the subject DeadLetter, which other consumers may share.
	DeadLetters uint64 `json:"dead_letters,omitempty"`
	// Unknown is set if the row has only names, because the stream has no leader.
	Unknown bool `json:"unknown,omitempty"`

	info   *jsapi.ConsumerInfo
	stream *jsapi.StreamInfo
	// exhausted counts the stored messages that it has given up without a dead letter.
	exhausted uint64
}

func (r *Consumer) selectedBy(s *selection) bool {
	inside := within(s.Account, r.AccountID) && within(s.Stream, r.Stream) && within(s.Consumer, r.Name)
	return inside && s.matches(r.Account, r.Stream, r.Name, string(r.Reason))
}

func (r *Consumer) rank(s *selection) rank {
	place := rank{Name: [3]string{r.AccountID, r.Stream, r.Name}}
	switch s.Order {
	case "name":
	case "backlog":
		place.Size = float64(r.Backlog)
	case "ack_pending":
		place.Size = float64(r.AckPending)
	case "redelivered":
		place.Size = float64(r.Redelivered)
	case "rate":
		place.Size = r.Rate
	default:
		place.First, place.Size = r.Trouble, float64(r.Backlog)
	}
	return place
}

func (v *inventory) addConsumer(stream *Stream, info *jsapi.ConsumerInfo, replica *monitor.Stream, h *history) {
	of := object{stream.AccountID, stream.Name, asJSON(info.Name)}
	trouble, deadLetter := v.troubles[of], info.Config.DeadLetterSubject()
	r := Consumer{
		Account: stream.Account, AccountID: of.account, Stream: of.stream, Name: of.consumer,
		Backlog: info.NumPending, AckPending: info.NumAckPending, Redelivered: info.NumRedelivered, Rate: h.rate(of),
		Trouble: trouble != "", Filters: clipAll(info.Config.Filters()), DeadLetter: clip(asJSON(deadLetter)),
		info: info, stream: stream.info, exhausted: replica.Exhausted[info.Name],
	}
	bySubject := func(c jsapi.SubjectCount, subject string) int { return strings.Compare(c.Subject, subject) }
	if i, found := slices.BinarySearchFunc(replica.DeadLetters, deadLetter, bySubject); found {
		r.DeadLetters = replica.DeadLetters[i].Msgs
	}
	r.Reason = r.judge(trouble, v.unread[subjectOf{object{account: of.account, stream: of.stream}, deadLetter}])
	v.consumers = append(v.consumers, r)
}

func (r *Consumer) detail() *Detail {
	info := r.info
	config := *info.Config
	config.Metadata = withoutUserValues(config.Metadata)

	limits := []Limit{{"Unacknowledged", "max_ack_pending", uint64(info.NumAckPending), positive(config.MaxAckPending), ""}}
	if !config.Push() {
		limits = append(limits, Limit{"Waiting pulls", "max_waiting", uint64(info.NumWaiting), positive(config.MaxWaiting), ""})
	}
	return &Detail{
		Config: document(&config), Limits: limits, Why: r.explain(), Commands: consumerCommands(info.Stream, info.Name),
		State: document(map[string]any{"created": info.Created, "delivered": info.Delivered, "ack_floor": info.AckFloor}),
	}
}
