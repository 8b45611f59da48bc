package historyfile

import (
	"errors"
	"fmt"

	"weir/linearizability/history"
)

// consumerLine declares a consumer.
type consumerLine struct {
	head
	Consumer       string `json:"consumer"`
	Call           int64  `json:"call"`
	Return         *int64 `json:"return,omitempty"`
	Subject        string `json:"subject,omitempty"`
	LastPerSubject bool   `json:"last_per_subject,omitempty"`
	DeliverPolicy  string `json:"deliver_policy,omitempty"`
}

// The values of consumerLine.DeliverPolicy.
const (
	deliverAll = "all"
	deliverNew = "new"
)

// consumerName identifies a consumer in a file.
type consumerName struct{ stream, consumer string }

func (r *reader) addConsumer(text []byte) error {
	var line consumerLine
	if err := decode(text, &line); err != nil {
		return err
	}

	name, createdBy := consumerName{line.Stream, line.Consumer}, valueOr(line.Return, history.Never)
	switch {
	case line.Consumer == "":
		return missing("consumer")
	case r.consumers[name] != nil:
		return fmt.Errorf("the consumer %q is declared twice; give each watch a name of its own", line.Consumer)
	case line.DeliverPolicy != "" && line.LastPerSubject:
		return errors.New(`"last_per_subject" is a deliver policy too; leave "deliver_policy" out`)
	case line.DeliverPolicy != "" && line.DeliverPolicy != deliverAll && line.DeliverPolicy != deliverNew:
		return fmt.Errorf(`"deliver_policy" is %q, but must be all or new; for the last values, write "last_per_subject":true`, line.DeliverPolicy)
	case createdBy < line.Call:
		return errors.New(`"return" is before "call"`)
	}
	r.consumers[name] = &history.Consumer{
		Name: line.Consumer, CreatedAfter: line.Call, CreatedBy: createdBy, Filter: line.Subject, LastPerSubject: line.LastPerSubject,
		UpdatesOnly: line.DeliverPolicy == deliverNew, MayBeUpdatesOnly: line.DeliverPolicy == "" && !line.LastPerSubject,
	}
	return nil
}

func (s *Stream) consumerLine(c *history.Consumer) consumerLine {
	policy := deliverAll
	if c.LastPerSubject || c.MayBeUpdatesOnly {
		policy = ""
	} else if c.UpdatesOnly {
		policy = deliverNew
	}
	return consumerLine{
		head: head{kindConsumer, s.Rules.Name}, Consumer: c.Name, Call: c.CreatedAfter, Return: when(c.CreatedBy != history.Never, c.CreatedBy),
		Subject: c.Filter, LastPerSubject: c.LastPerSubject, DeliverPolicy: policy,
	}
}
