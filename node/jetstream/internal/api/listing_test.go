package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"weir/model/cost"
	"weir/model/jsapi"
	"weir/node/internal/fairshare"
	"weir/spec/gate"
)

// TestLargeListsComeInTurnsAndShortPages pages through streams and consumers with large configurations.
func TestLargeListsComeInTurnsAndShortPages(t *testing.T) {
	gate.Only(t, "builds a large state")

	const size, count = 100 << 10, 50
	w := newWorld()
	metadata := fmt.Sprintf(`"metadata":{"k":%q}`, strings.Repeat("x", size))
	for i := range count {
		w.mustRequest(t, fmt.Sprint("STREAM.CREATE.S", i), fmt.Sprintf(`{"name":"S%d",%s}`, i, metadata))
		w.mustRequest(t, fmt.Sprint("CONSUMER.CREATE.S0.c", i), `{"stream_name":"S0","config":{`+metadata+`}}`)
	}
	w.deferring = true
	for _, request := range []string{"STREAM.LIST", "CONSUMER.LIST.S0"} {
		seen := map[string]bool{}
		for range 2 {
			w.mostCharged = 0
			answers, _ := w.request(request, nil, fmt.Sprintf(`{"offset":%d}`, len(seen)))
			var got struct {
				jsapi.Page
				Streams, Consumers []struct{ Config struct{ Name string } }
			}
			if err := json.Unmarshal(answers[0].body, &got); err != nil {
				t.Fatal(err)
			}
			for _, item := range append(got.Streams, got.Consumers...) {
				seen[item.Config.Name] = true
			}
			if len(answers[0].body) > listBytesMax+2*size || w.mostCharged > 2*cost.Of(size, cost.EncodeByte) || min(got.Offset+got.Limit, count) != len(seen) {
				t.Errorf("%s: %d bytes, a turn of %d ns, page %+v ends at %d", request, len(answers[0].body), w.mostCharged, got.Page, len(seen))
			}
		}
		if len(seen) != count {
			t.Errorf("%s: two pages have %d of %d items", request, len(seen), count)
		}
	}
}

// TestStreamListsInProgressAreBounded floods the API with lists, first for a client that has gone and then for one that waits.
func TestStreamListsInProgressAreBounded(t *testing.T) {
	const requests = 10 * fairshare.RunningMax
	w := batchWorld(t, 0)
	for _, w.gone = range []bool{true, false} {
		w.busy, w.replies = false, nil
		for range requests {
			w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API.STREAM.LIST"), Reply: []byte("_INBOX.1")})
		}
		if w.round(); len(w.deferred) != fairshare.RunningMax {
			t.Errorf("%d lists query the stream at once", len(w.deferred))
		}
		w.busy = true
		w.drain()
	}
	if len(w.replies) != requests {
		t.Errorf("%d of %d lists were answered", len(w.replies), requests)
	}
}
