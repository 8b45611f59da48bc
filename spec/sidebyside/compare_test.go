package sidebyside

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"
)

// compare compares what the clients got since the last time.
func (s *sequence) compare() {
	for _, client := range []int{caller, receiver, observer} {
		want, got := deliveries(s.reference.t, s.reference.read(client)), deliveries(s.reference.t, s.weir.read(client))
		if client == caller {
			s.answers = want
		}
		for _, d := range want {
			if name, ok := strings.CutPrefix(d.subject, "$JS.EVENT.ADVISORY.CONSUMER.DELETED."); ok {
				s.deleted = append(s.deleted, name)
			}
			if strings.HasPrefix(d.reply, "$JS.ACK.") {
				d.at = time.Now()
				s.handed = append(s.handed, d)
			}
		}
		for _, d := range got {
			if client != observer {
				s.trace = append(s.trace, "  -> "+d.String())
			}
		}
		w, g := s.bySubscription(want, client), s.bySubscription(got, client)
		for _, d := range differences {
			if d.forgive != nil {
				forgive(w, d.forgive)
				forgive(g, d.forgive)
			}
		}
		if !reflect.DeepEqual(w, g) {
			s.difference = fmt.Sprintf("client %d: -reference +weir\n%s", client, cmp.Diff(w, g))
			for _, d := range differences {
				if d.explains != nil && d.explains(s, want, got) {
					s.explanation = d.what
				}
			}
			return
		}
	}
}

// consumerSeq finds the consumer sequence in the subject of an acknowledgement.
var consumerSeq = regexp.MustCompile(`^(\$JS\.ACK\..*\.)\d+(\.\d+\.\d+)$`)

// pinID is the random name of a pinned client.
var pinID = regexp.MustCompile(`Nats-Pin-Id: \S+`)

// The times in subjects of acknowledgements, and in JSON and headers.
var (
	ackTimes  = regexp.MustCompile(`(\$JS\.ACK\..*\.)(\d{15})\d{3}(\.\d+)$`)
	textTimes = regexp.MustCompile(`2000-\d\d-\d\dT\d\d:\d\d:[\d.]+Z`)
)

// rounded cuts times to microseconds: everything here happens at whole ones, and Weir puts a nanosecond between two entries of the
// log. It leaves out times and numbers of pending messages that can not be compared.
func (s *sequence) rounded(text string) string {
	times := textTimes
	if strings.HasPrefix(text, "$JS.ACK.") {
		times = ackTimes
	}
	return times.ReplaceAllStringFunc(text, func(at string) string {
		switch {
		case s.marks && at[0] == '$':
			return times.ReplaceAllString(at, "${1}TIME")
		case s.marks:
			return "TIME"
		case at[0] == '$':
			return times.ReplaceAllString(at, "${1}${2}000${3}")
		}
		whole, parts, _ := strings.Cut(strings.TrimSuffix(at, "Z"), ".")
		return whole + "." + strings.TrimRight(parts[:min(len(parts), 6)], "0") + "Z"
	})
}

// forgive applies a difference to all objects in a value.
func forgive(value any, change func(object)) {
	switch v := value.(type) {
	case map[string][]any:
		for _, inner := range v { // order-free: each member on its own
			forgive(inner, change)
		}
	case map[string]any:
		change(v)
		for _, inner := range v { // order-free: each member on its own
			forgive(inner, change)
		}
	case []any:
		for _, inner := range v {
			forgive(inner, change)
		}
	}
}

// bySubscription puts deliveries into the form that is compared: by subscription, since there is no order between these.
func (s *sequence) bySubscription(all []delivery, client int) map[string][]any {
	sorted := map[string][]any{}
	for _, d := range all {
		if client == observer && s.expectsNoReport(d) {
			continue
		}
		by := d.sid
		if tokens := strings.Split(d.reply, "."); len(tokens) > 3 && tokens[1] == "ACK" {
			by += " from " + tokens[3] // nor between consumers that deliver to one subscription
		}
		if s.waited() {
			d.reply = consumerSeq.ReplaceAllString(d.reply, "${1}N${2}")
		}
		sorted[by] = append(sorted[by], s.normal(d))
	}
	if client == observer || s.waited() {
		for _, list := range sorted { // order-free: each is sorted by itself
			slices.SortFunc(list, func(a, b any) int { return strings.Compare(text(a), text(b)) })
		}
	}
	return sorted
}

// waited reports whether time passed in the last step. What is due within a few milliseconds then comes in any order.
func (s *sequence) waited() bool { return len(s.steps) > 0 && s.steps[len(s.steps)-1].wait > 0 }

// expectsNoReport reports whether an advisory is not compared after the last step: see the table of differences.
func (s *sequence) expectsNoReport(d delivery) bool {
	if s.copied || len(s.steps) == 0 {
		return s.copied
	}
	last := s.steps[len(s.steps)-1]
	switch {
	case strings.Contains(d.body, "Unacknowledged message was deleted"):
		return s.marks || last.purges()
	case strings.HasPrefix(d.subject, "$JS.EVENT.ADVISORY.CONSUMER.PAUSE."):
		name := strings.TrimPrefix(d.subject, "$JS.EVENT.ADVISORY.CONSUMER.PAUSE.")
		return strings.Contains(last.text, "CONSUMER.CREATE") || s.waited() && slices.Contains(s.deleted, name)
	}
	return false
}

func text(value any) string {
	data, err := json.Marshal(value)
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// normal is a delivery without what differs from server to server.
func (s *sequence) normal(d delivery) any {
	d.header = pinID.ReplaceAllString(d.header, "Nats-Pin-Id: ID")
	d.reply, d.header, d.body = s.rounded(d.reply), s.rounded(d.header), s.rounded(d.body)
	body := any(d.body)
	if value := decoded(d.body); value != nil {
		body = value
		strip(value)
		forgive(value, s.soften)
	}
	return map[string]any{"subject": d.subject, "reply": d.reply, "header": strings.Split(d.header, "\r\n"), "body": body}
}

// soften changes JSON objects of both servers so that what can not be compared does not show.
func (s *sequence) soften(said object) {
	if sources, ok := said["sources"].(list); ok && said["state"] != nil { // the reference server lists them in the order of a map
		key := func(source any) string {
			of := source.(object)
			return text(list{of["name"], of["filter_subject"], of["subject_transforms"]})
		}
		slices.SortFunc(sources, func(a, b any) int { return strings.Compare(key(a), key(b)) })
	}
	if s.restored() {
		softenRestored(said)
	}
	if s.copied && s.marks && said["lag"] != nil {
		delete(said, "seq") // only in Weir does the position in a source pass messages that are gone
	}
	if s.pinsExpire && said["pinned_ts"] != nil {
		said["pinned_ts"] = "TIME" // it follows from redeliveries, each of which is a millisecond late in the reference server
	}
	if nanos, ok := said["ack_time"].(float64); ok {
		said["ack_time"] = int64(nanos) / 1000 // as in rounded
		// Several that are due again at once have one time in the reference server.
		if s.delayed || s.restored() || said["deliveries"] != 1.0 {
			delete(said, "ack_time")
		}
	}
}

// strip removes fields that hold random names or identify the responding server.
func strip(value any) {
	switch v := value.(type) {
	case map[string]any:
		for _, name := range ignored {
			delete(v, name)
		}
		for key, inner := range v { // order-free: each member on its own
			if quoted, ok := inner.(string); ok && decoded(quoted) != nil {
				inner = decoded(quoted)
				v[key] = inner
			}
			strip(inner)
		}
	case []any:
		for _, inner := range v {
			strip(inner)
		}
	}
}
