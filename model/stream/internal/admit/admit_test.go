package admit

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/model/stream/internal/dedup"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
)

// newChecker returns the checker of the stream S, which holds one message, with the subject a and the ID "old". options are fields of
// the configuration in JSON.
func newChecker(t *testing.T, options string) *Checker {
	t.Helper()
	config := &jsapi.StreamConfig{Subjects: []string{"*"}, MaxMsgSize: -1}
	if err := json.Unmarshal([]byte("{"+options+"}"), config); err != nil {
		t.Fatal(err)
	}
	x, window := index.New(config, section.NewDirty()), dedup.New(section.NewDirty())
	x.Add(1, []byte("a"), index.Attrs{})
	window.SetDuration(time.Minute, 0)
	window.Insert(dedup.ByID([]byte("old")), 1, 0)
	c := NewChecker("S", x, window)
	c.Configure(config)
	return c
}

// parse builds a message from "subject,Field: value,...". Fields get the prefix "Nats-".
func parse(text string) *Message {
	subject, _, hasHeader := strings.Cut(text, ",")
	p := &Message{Subject: []byte(subject)}
	if hasHeader {
		p.SetHeader([]byte("NATS/1.0" + strings.ReplaceAll(text[len(subject):], ",", "\r\nNats-") + "\r\n\r\n"))
	}
	return p
}

func codeOf(err *jsapi.Error) jsapi.Code {
	if err == nil {
		return 0
	}
	return err.ErrCode
}

func TestSinglePublish(t *testing.T) {
	const full = `"discard":"new","max_msgs":1,"max_msgs_per_subject":1`
	const schedules = `"allow_msg_schedules":true,"allow_rollup_hdrs":true`
	for _, c := range []struct {
		options, message string
		original         uint64
		code             jsapi.Code
	}{
		{``, "a,Expected-Last-Sequence: 1,Expected-Last-Subject-Sequence: 1,Expected-Stream: S", 0, 0},
		{``, "b,Expected-Last-Subject-Sequence: 1", 0, jsapi.CodeStreamWrongLastSequence},
		{``, "a,Msg-Id: old", 1, 0},
		{``, "a,Msg-Id: old,Expected-Last-Sequence: 0", 0, jsapi.CodeStreamWrongLastSequence},
		{`"num_replicas":3`, "a,Msg-Id: old,Expected-Last-Sequence: 0", 1, 0},
		{`"sealed":true`, "a,Msg-Id: old", 0, jsapi.CodeStreamSealed},
		{``, "a,Expected-Stream: T", 0, jsapi.CodeStreamNotMatch},
		{``, "a,Stream-Source: O 1", 0, jsapi.CodeMessageSourceHdrNotAllowed},
		{``, "a,Rollup: sub", 0, jsapi.CodeStreamRollupFailed},
		{``, "a,TTL: 5s", 0, jsapi.CodeMessageTTLDisabled},
		{`"allow_msg_ttl":true`, "a,TTL: 999ms", 0, jsapi.CodeMessageTTLInvalid},
		{`"allow_msg_counter":true`, "a", 0, jsapi.CodeMessageIncrMissing},
		{schedules, "b,Schedule: @hourly,Schedule-Target: c", 0, 0},
		{schedules, "b,Schedule: @hourly,Schedule-Target: c.d", 0, jsapi.CodeMessageSchedulesTargetInvalid},
		{schedules, "b,Schedule-Next: purge,Scheduler: a", 0, jsapi.CodeMessageSchedulesSchedulerInvalid},
		{full, "a", 0, 0},
		{full, "b", 0, jsapi.CodeStreamStoreFailed},
		{full + `,"discard_new_per_subject":true`, "a", 0, jsapi.CodeStreamStoreFailed},
	} {
		checker, p := newChecker(t, c.options), parse(c.message)
		original, err := checker.Screen(p)
		if original == 0 && err == nil {
			err = checker.Admit(p)
		}
		if original != c.original || codeOf(err) != c.code {
			t.Errorf("{%s} %s: duplicate of %d, error %v", c.options, c.message, original, err)
		}
	}
}

// TestAtomicBatchCountsEarlierMessages uses second messages that would be accepted on their own.
func TestAtomicBatchCountsEarlierMessages(t *testing.T) {
	for _, c := range []struct {
		options, first, second string
		code                   jsapi.Code
	}{
		{``, "b,Msg-Id: x", "c,Msg-Id: x", jsapi.CodeAtomicPublishContainsDuplicateMessage},
		{``, "b", "c,Expected-Last-Sequence: 1", jsapi.CodeStreamWrongLastSequence},
		{``, "a", "a,Expected-Last-Subject-Sequence: 1", jsapi.CodeStreamWrongLastSequenceConstant},
		{`"allow_rollup_hdrs":true`, "b", "b,Rollup: sub", jsapi.CodeStreamRollupFailed},
		{`"allow_rollup_hdrs":true`, "b", "c,Rollup: all", jsapi.CodeStreamRollupFailed},
		{`"discard":"new","max_msgs":2`, "b", "c", jsapi.CodeStreamStoreFailed},
		{`"discard":"new","max_bytes":62`, "b", "c", jsapi.CodeStreamStoreFailed},
	} {
		checker := newChecker(t, c.options)
		var batch Batch
		alone, first := checker.Atomic(parse(c.second), &Batch{}), checker.Atomic(parse(c.first), &batch)
		if second := checker.Atomic(parse(c.second), &batch); alone != nil || first != nil || codeOf(second) != c.code {
			t.Errorf("{%s} %s, then %s: %v, then %v; alone %v", c.options, c.first, c.second, first, second, alone)
		}
	}
}
