package consumer

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"weir/model/jsapi"
)

// decision says which fast paths give way to an option. Each path skips work on the assumption that a consumer simply delivers its next
// message, so it would treat an option that it does not know as harmless.
type decision struct {
	// value is a value in JSON that turns the option on.
	value string
	// noCredit: deliveries cannot leave before they are logged, because a crash would count some that never left. See creditMax.
	noCredit bool
	// notLocal: the consumer cannot live in the leader's memory alone. See jsapi.ConsumerConfig.Ordered.
	notLocal bool
	// requeues: an update of the option decides anew about the messages that wait for redelivery. See policy.requeuesLike.
	requeues bool
	// nakWaits: a plain NAK does not bring the message back at once, so no delivery can share its sync. See State.RedeliversAtOnce.
	nakWaits bool
}

var decisions = map[string]decision{
	"name":               {value: `"c"`},
	"durable_name":       {value: `"c"`, notLocal: true},
	"description":        {value: `"text"`},
	"metadata":           {value: `{"own":"text"}`},
	"deliver_policy":     {value: `"new"`},
	"opt_start_seq":      {value: `2`},
	"opt_start_time":     {value: `"2020-01-01T00:00:00Z"`},
	"ack_policy":         {value: `"all"`, noCredit: true, notLocal: true},
	"ack_wait":           {value: `5`, requeues: true},
	"max_deliver":        {value: `1`, noCredit: true, requeues: true, nakWaits: true},
	"backoff":            {value: `[5]`, requeues: true},
	"filter_subject":     {value: `"a"`, requeues: true},
	"filter_subjects":    {value: `["a","b"]`, requeues: true},
	"replay_policy":      {value: `"original"`, noCredit: true},
	"rate_limit_bps":     {value: `8`},
	"sample_freq":        {value: `"50%"`},
	"max_waiting":        {value: `1`},
	"max_ack_pending":    {value: `1`, noCredit: true},
	"flow_control":       {value: `true`},
	"headers_only":       {value: `true`},
	"max_batch":          {value: `1`},
	"max_expires":        {value: `5`},
	"max_bytes":          {value: `5`},
	"deliver_subject":    {value: `"push"`, noCredit: true},
	"deliver_group":      {value: `"q"`, notLocal: true},
	"idle_heartbeat":     {value: `5`},
	"inactive_threshold": {value: `5`},
	"num_replicas":       {value: `3`, notLocal: true},
	"mem_storage":        {value: `true`},
	"direct":             {value: `true`, notLocal: true},
	"sourcing":           {value: `true`, notLocal: true},
	"pause_until":        {value: `"2020-01-01T00:00:00Z"`, notLocal: true},
	"priority_groups":    {value: `["g"]`, notLocal: true},
	"priority_policy":    {value: `"overflow"`, noCredit: true},
	"priority_timeout":   {value: `5`},

	// Extensions need explicit acks, so their consumers are never local.
	jsapi.MetadataDeadLetter:   {value: `"dead"`, notLocal: true, requeues: true},
	jsapi.MetadataSubjectOrder: {value: `"true"`, noCredit: true, notLocal: true, requeues: true},
	jsapi.MetadataNakBackOff:   {value: `"true"`, notLocal: true, nakWaits: true},
}

func TestFastPathsHaveDecidedAboutEveryOption(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[jsapi.ConsumerConfig]()) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); field.IsExported() && name != "-" {
			checkDecision(t, name, `{%q:%s}`)
		}
	}
	for _, e := range jsapi.ConsumerExtensions {
		checkDecision(t, e.Key, `{"ack_policy":"explicit","metadata":{%q:%s}}`)
	}
}

// checkDecision sets an option on consumers that take every fast path. format makes a configuration of the option's name and value.
func checkDecision(t *testing.T, option, format string) {
	want, decided := decisions[option]
	if !decided {
		t.Errorf("%s is new: decide for each field of the type decision whether it applies, and add a row to decisions", option)
		return
	}
	with := func(config jsapi.ConsumerConfig) *jsapi.ConsumerConfig {
		if err := jsapi.Decode(fmt.Appendf(nil, format, option, want.value), &config, true); err != nil {
			t.Fatalf("%s: %v", option, err)
		}
		return &config
	}

	worker := jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit}
	watcher := jsapi.ConsumerConfig{AckPolicy: jsapi.AckNone, MemoryStorage: true}
	before := policyOf(&worker)
	after := &State{policy: policyOf(with(worker))}
	got := decision{
		value:    want.value,
		noCredit: after.CreditMax() == 0,
		notLocal: !with(watcher).Ordered(),
		requeues: !after.policy.requeuesLike(&before),
		nakWaits: !after.RedeliversAtOnce(1),
	}
	if got != want {
		t.Errorf("%s: the fast paths do %+v, but the decision is %+v", option, got, want)
	}
}
