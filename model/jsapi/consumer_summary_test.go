package jsapi

import (
	"reflect"
	"testing"
	"time"
)

const awkwardText = `a>"},"mem_storage":[ü\`

// toggle clears a field that is set, and sets one that is clear.
func toggle(field reflect.Value) {
	switch kind := field.Kind(); {
	case !field.IsZero():
		field.SetZero()
	case kind == reflect.String:
		field.SetString(awkwardText)
	case kind == reflect.Bool:
		field.SetBool(true)
	case kind == reflect.Slice:
		field.Set(reflect.MakeSlice(field.Type(), 2, 2))
	case kind == reflect.Pointer:
		field.Set(reflect.New(field.Type().Elem()))
	case kind == reflect.Map:
		field.Set(reflect.ValueOf(map[string]string{"deliver_subject": awkwardText, "direct": "true", awkwardText: ""}))
	default:
		field.Set(reflect.ValueOf(1).Convert(field.Type()))
	}
}

func TestSummaryAgreesWithEachFieldOfTheConfiguration(t *testing.T) {
	for field := range reflect.TypeFor[ConsumerConfig]().Fields() {
		if !field.IsExported() {
			continue
		}
		config := &ConsumerConfig{AckPolicy: AckNone, MemoryStorage: true, Replicas: 1, DeliverSubject: "inbox", IdleHeartbeat: time.Second}
		toggle(reflect.ValueOf(config).Elem().FieldByIndex(field.Index))
		info := &ConsumerInfo{Name: awkwardText, Created: 1e18 + 1, Config: config, Delivered: SequenceInfo{Consumer: 3, Stream: 45}, NumPending: 6}
		response := AppendJSON(nil, ConsumerCreateResponse{ConsumerInfo: info})

		want := ConsumerSummary{
			Name: info.Name, Created: info.Created, Delivered: info.Delivered, Config: config.AppendJSON(nil),
			DeliverSubject: config.DeliverSubject, Resumable: config.Ordered() && config.ClientStartsOver(),
			InactiveThreshold: config.InactiveThreshold, NumPending: info.NumPending,
		}
		if got := SummarizeConsumer(response); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the summary of %s is %+v, want %+v", field.Name, response, got, want)
		}
		for cut := range response { // malformed input must not panic
			SummarizeConsumer(response[:cut])
			SummarizeConsumer(response[cut:])
		}
	}
}

func TestSummaryOfAnErrorHasNoConfiguration(t *testing.T) {
	response := AppendJSON(nil, ConsumerCreateResponse{Response: Response{Error: CodeConsumerNotFound.Err()}})
	if got := SummarizeConsumer(response); got.Config != nil {
		t.Errorf("the summary of %s is %+v", response, got)
	}
}
