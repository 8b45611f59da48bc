package upload

import (
	"errors"
	"io"
	"slices"
	"testing"

	"weir/model/jsapi"
	"weir/model/mqtt"
)

func TestOrder(t *testing.T) {
	got := Order([]*jsapi.StreamConfig{
		{Name: "A", Sources: []*jsapi.StreamSource{{Name: "B"}, {Name: "GONE"}}},
		{Name: "B", Mirror: &jsapi.StreamSource{Name: "C"}},
		{Name: "C", Sources: []*jsapi.StreamSource{{Name: "A", FilterSubject: "a"}}},
		{Name: "DEAD", Subjects: []string{"$JS.EVENT.ADVISORY.>"}},
		{Name: mqtt.StreamName},
	})
	if want := []string{mqtt.StreamName, "DEAD", "C", "B", "A"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOnlyAConfirmedTransferSucceeds(t *testing.T) {
	for _, test := range []struct {
		lastReply string
		messages  uint64
		refused   bool
	}{{`{"state":{"messages":7}}`, 7, false}, {`{"error":{"err_code":10062}}`, 0, true}, {"", 0, false}} {
		var chunks []string
		server := func(_ string, body []byte) ([]byte, error) {
			if chunks = append(chunks, string(body)); len(body) > 0 {
				return nil, nil
			}
			return []byte(test.lastReply), nil
		}

		to := &Transfer{ChunkBytes: 2}
		err := to.SendAll(server, func(w io.Writer) error {
			_, err := w.Write([]byte("abcde"))
			return err
		})
		_, refused := errors.AsType[*Refusal](err)
		if (err == nil) != (test.messages > 0) || refused != test.refused || to.State.Msgs != test.messages {
			t.Errorf("after %q: %d messages, error %v", test.lastReply, to.State.Msgs, err)
		}
		if !slices.Equal(chunks, []string{"ab", "cd", "e", ""}) {
			t.Errorf("the chunks are %q", chunks)
		}
	}
}
