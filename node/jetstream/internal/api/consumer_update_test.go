package api

import (
	"strings"
	"testing"
)

// The reference server gives such a consumer the default threshold of an ephemeral one, and deletes it after five idle seconds.
func TestUpdateWithoutDurableNameDoesNotMakeAConsumerExpire(t *testing.T) {
	w := newWorld()
	w.request("STREAM.CREATE.S", nil, `{"name":"S"}`)

	for _, config := range []string{`{"durable_name":"C"}`, `{"name":"C"}`, `{"name":"C","description":"again"}`} {
		answers, _ := w.request("CONSUMER.CREATE.S.C", nil, `{"stream_name":"S","config":`+config+`}`)
		if answer := string(answers[0].body); strings.Contains(answer, `"error"`) || strings.Contains(answer, "inactive_threshold") {
			t.Errorf("%s: want a consumer without an inactive threshold, got %s", config, answer)
		}
	}
}
