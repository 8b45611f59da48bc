package jsapi

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func consumerStartingAt(t *testing.T, start string) *ConsumerConfig {
	t.Helper()
	config, err := ParseConsumerConfig(fmt.Appendf(nil, `{"opt_start_time":%q,"pause_until":%[1]q}`, start))
	if err != nil {
		t.Fatal(err)
	}
	return config
}

func streamOf(t *testing.T, text string) *StreamConfig {
	t.Helper()
	config, err := ParseStreamConfig([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return config
}

func TestTimesComeBackAsDeclared(t *testing.T) {
	for _, c := range []struct{ declared, want string }{
		{declared: "2026-01-01T09:00:00Z"},
		{declared: "2026-01-01T09:00:00+01:00"},
		{declared: "2026-01-01T09:00:00.000000001-09:30"},
		{declared: "1970-01-01T00:00:00Z"},
		{declared: "1970-01-01T01:00:00+01:00"},
		{declared: "0001-01-01T00:00:00Z"},
		{declared: "1500-01-01T00:00:00Z"},
		{declared: "9999-12-31T23:59:59Z"},
		{declared: "2026-01-01T09:00:00.50+00:00", want: "2026-01-01T09:00:00.5Z"},
		{declared: "2026-01-02T09:00:00+24:60", want: "2026-01-01T08:00:00Z"}, // Go reads this offset, and cannot write it
	} {
		if c.want == "" {
			c.want = c.declared
		}
		consumer := consumerStartingAt(t, c.declared).Clone()
		stored := consumer.AppendJSON(nil)
		again, err := ParseConsumerConfig(stored)
		if err != nil || string(AppendJSON(nil, again.ForResponse())) != string(AppendJSON(nil, consumer.ForResponse())) {
			t.Errorf("%s changes when it is read again: %v", stored, err)
		}
		if shown := string(AppendJSON(nil, ConsumerInfo{Config: consumer})); strings.Count(shown, `"`+c.want+`"`) < 2 {
			t.Errorf("%s comes back as %s", c.declared, shown)
		}

		for _, copies := range []string{`{"mirror":{"opt_start_time":%q}}`, `{"sources":[{"name":"A"},{"opt_start_time":%q}]}`} {
			stored := streamOf(t, fmt.Sprintf(copies, c.declared)).Clone().AppendJSON(nil)
			if got := string(streamOf(t, string(stored)).AppendJSON(nil)); got != string(stored) || !strings.Contains(got, `"`+c.want+`"`) {
				t.Errorf("%s is stored as %s, and then as %s", c.declared, stored, got)
			}
		}
	}
}

func TestOnlyAnotherInstantIsAChange(t *testing.T) {
	const old = "2026-01-01T09:00:00+01:00"
	for next, same := range map[string]bool{ // order-free: independent cases
		old: true, "2026-01-01T08:00:00Z": true, "2026-01-01T03:00:00-05:00": true, "2026-01-01T09:00:00Z": false,
	} {
		a, b := consumerStartingAt(t, old), consumerStartingAt(t, next)
		if a.Equal(b) != same || (b.CheckUpdate(a) == nil) != same {
			t.Errorf("consumer at %s: equal is %v, the update gets %v", next, a.Equal(b), b.CheckUpdate(a))
		}

		const mirror, source = `{"mirror":{"name":"A","opt_start_time":%q}}`, `{"sources":[{"name":"A","opt_start_time":%q}]}`
		c, d := streamOf(t, fmt.Sprintf(mirror, old)), streamOf(t, fmt.Sprintf(mirror, next))
		if c.Equal(d) != same || (d.CheckUpdate(c) == nil) != same {
			t.Errorf("mirror at %s: equal is %v, the update gets %v", next, c.Equal(d), d.CheckUpdate(c))
		}
		c, d = streamOf(t, fmt.Sprintf(source, old)), streamOf(t, fmt.Sprintf(source, next))
		if c.Equal(d) != same || !strings.Contains(string(c.AppendJSON(nil)), old) {
			t.Errorf("source at %s: equal is %v, and afterwards the original is %s", next, c.Equal(d), c.AppendJSON(nil))
		}
	}
}

// A replica that has loaded a checkpoint knows only the JSON, so no earlier spelling may show again in another replica.
func TestASpellingEndsWithItsTime(t *testing.T) {
	declared := consumerStartingAt(t, "2026-01-01T09:00:00+01:00")
	resumedAndPaused := declared.WithPause(nil).WithPause(declared.PauseUntil)
	if got := string(resumedAndPaused.AppendJSON(nil)); !strings.Contains(got, `"pause_until":"2026-01-01T08:00:00Z"`) {
		t.Errorf("after another pause: %s", got)
	}

	declared.OptStartTime, declared.PauseUntil = new(*declared.OptStartTime+1), nil
	plain := declared.WithoutSpelling()
	if got, want := declared.AppendJSON(nil), plain.AppendJSON(nil); string(got) != string(want) {
		t.Errorf("after the times were set: got %s, want %s", got, want)
	}
}

func TestAStructThatEmbedsAConfigurationKeepsItsOwnFields(t *testing.T) {
	type Owned struct{ Owner string }
	mine := Owned{Owner: "me"}
	stream := streamOf(t, `{"mirror":{"opt_start_time":"2026-01-01T09:00:00+01:00"}}`)
	for _, v := range []any{
		&struct {
			Owned
			ConsumerConfig
		}{mine, *consumerStartingAt(t, "2026-01-01T09:00:00+01:00")},
		&struct {
			Owned
			StreamSource
		}{mine, *stream.Mirror},
		&struct {
			Owned
			StreamConfig
		}{mine, *stream},
	} {
		marshalled, err := json.Marshal(v)
		for _, got := range []string{string(marshalled), string(AppendJSON(nil, v))} {
			if err != nil || !strings.Contains(got, `"Owner":"me"`) || !strings.Contains(got, "opt_start_time") {
				t.Errorf("%T is encoded as %s: %v", v, got, err)
			}
		}
	}
}

// Digests cover these bytes, so the order of the members matters too.
func TestASpellingChangesNothingElseInADocument(t *testing.T) {
	type totals struct {
		Streams int `json:"count"` // hidden in Go, but not in JSON
	}
	type report struct {
		totals
		*Page
		Streams []StreamInfo
	}
	documents := func(at string) []any {
		stream := streamOf(t, fmt.Sprintf(`{"mirror":{"opt_start_time":%q},"sources":[{"name":"<A>"},{"opt_start_time":%[1]q}]}`, at))
		consumer, err := ParseConsumerConfig(fmt.Appendf(nil, `{"pause_until":%q}`, at))
		if err != nil {
			t.Fatal(err)
		}
		s, c, r := &StreamInfo{Config: *stream}, &ConsumerInfo{Config: consumer}, Response{Type: "type"}
		return []any{
			stream, stream.Sources, consumer,
			report{totals: totals{Streams: 1}, Streams: []StreamInfo{*s}},
			StreamConfigRequest{StreamConfig: *stream, Pedantic: true},
			&RestoreRequest{Config: *stream},
			ConsumerCreateRequest{Config: *consumer},
			StreamCreateResponse{Response: r, StreamInfo: s, DidCreate: true},
			StreamUpdateResponse{Response: r, StreamInfo: s},
			StreamInfoResponse{Response: r, StreamInfo: s},
			StreamListResponse{Response: r, Streams: []*StreamInfo{nil, {}, s}},
			SnapshotResponse{Response: r, Config: stream},
			ConsumerCreateResponse{Response: r, ConsumerInfo: c},
			ConsumerListResponse{Response: r, Consumers: []*ConsumerInfo{c, {}}},
			ResetResponse{Response: r, ConsumerInfo: c, ResetSeq: 1},
		}
	}

	const withOffset, inUTC = "2026-01-01T09:00:00+01:00", "2026-01-01T08:00:00Z"
	plain := documents(inUTC)
	for i, document := range documents(withOffset) {
		want := strings.ReplaceAll(string(AppendJSON(nil, plain[i])), inUTC, withOffset)
		if got := string(AppendJSON(nil, document)); got != want || !strings.Contains(got, withOffset) {
			t.Errorf("%T: got %s, want %s", document, got, want)
		}
	}
}
