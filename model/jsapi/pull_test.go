package jsapi

import (
	"testing"
	"time"
)

func TestPullBodies(t *testing.T) {
	for body, want := range map[string]PullRequest{
		"":                                 {Batch: 1, Plain: true},
		"  7 ":                             {Batch: 7, Plain: true},
		"-3":                               {Batch: 1, Plain: true},
		"whatever":                         {Batch: 1, Plain: true},
		`{}`:                               {Batch: 1},
		`{"batch":5,"x":1}`:                {Batch: 5},
		`{"max_bytes":-1}`:                 {Batch: 1},
		`{"no_wait":true}`:                 {Batch: 1, NoWait: true},
		`{"expires":-5}`:                   {Batch: 1, Expires: -5},
		`{"expires":4,"idle_heartbeat":2}`: {Batch: 1, Expires: 4, IdleHeartbeat: 2},
	} {
		if got, status := ParsePullRequest([]byte(body)); status != "" || got != want {
			t.Errorf("%q: got %+v, status %q", body, got, status)
		}
	}
	for body, want := range map[string]string{
		`{"idle_heartbeat":2}`:             "400 Bad Request - heartbeat value too large",
		`{"expires":3,"idle_heartbeat":2}`: "400 Bad Request - heartbeat value too large",
		`{"batch":`:                        "400 Bad Request - unexpected end of JSON input",
	} {
		if _, status := ParsePullRequest([]byte(body)); status != want {
			t.Errorf("%q: status %q, want %q", body, status, want)
		}
	}
}

func TestPullLimits(t *testing.T) {
	limited := &ConsumerConfig{MaxBatch: 10, MaxExpires: time.Second, MaxBytes: 100}
	for _, c := range []struct {
		r      PullRequest
		config *ConsumerConfig
		want   string
	}{
		{PullRequest{Batch: 10, Expires: time.Second, MaxBytes: 100}, limited, ""},
		{PullRequest{Batch: 11}, limited, "409 Exceeded MaxRequestBatch of 10"},
		{PullRequest{Expires: time.Second + 1}, limited, "409 Exceeded MaxRequestExpires of 1s"},
		{PullRequest{MaxBytes: 101}, limited, "409 Exceeded MaxRequestMaxBytes of 100"},
		{PullRequest{}, &ConsumerConfig{DeliverSubject: "x"}, StatusPushBased},
		{PullRequest{MinPending: 1}, limited, "400 Bad Request - Not a Overflow Priority consumer"},
		{PullRequest{ID: "x"}, limited, "400 Bad Request - Not a Pinned Client Priority consumer"},
		{PullRequest{Priority: 10}, limited, "400 Bad Request - Priority must be between 0 and 9"},
		{PullRequest{Group: "g"}, limited, ""},
	} {
		if got := c.r.Check(c.config); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.r, got, c.want)
		}
	}
}

func FuzzParsePull(f *testing.F) {
	for _, seed := range []string{"", "5", `{"batch":1,"expires":5}`, `{"no_wait":true}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		r, status := ParsePullRequest(body)
		if status == "" && (r.Batch < 1 || r.MaxBytes < 0 || r.IdleHeartbeat < 0) {
			t.Fatalf("%q: %+v", body, r)
		}
	})
}

func TestPrioritiesAroundTheirBound(t *testing.T) {
	for r := (PullRequest{Priority: priorityMax - 1}); r.Priority <= priorityMax+1; r.Priority++ {
		if status := r.Check(&ConsumerConfig{}); (status == statusPriorityRange) != (r.Priority > priorityMax) {
			t.Errorf("priority %d: %q", r.Priority, status)
		}
	}
}
