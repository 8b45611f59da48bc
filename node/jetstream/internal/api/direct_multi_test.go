package api

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/header"
	"weir/model/subject"
)

// TestLastMessagesOfAllKeysAreOneState overwrites keys while a response with all of them waits for the disk. The response must have every
// key, with the values of one moment. The writer goes through the keys in order and writes the number of its round, so the values never
// ascend and are at most one round apart.
func TestLastMessagesOfAllKeysAreOneState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld()
		w.request("STREAM.CREATE.K", nil, `{"name":"K","subjects":["k.*"],"max_msgs_per_subject":1,"allow_direct":true}`)
		keys := rapid.IntRange(1, 20).Draw(t, "keys")
		written := 0
		write := func() {
			w.publish(fmt.Sprintf("k.%02d", written%keys), nil, fmt.Append(nil, written/keys))
			written++
		}
		for range keys {
			write()
		}
		w.deferring, w.replies = true, nil
		w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API.DIRECT.GET.K"), Reply: []byte("r"), Body: []byte(`{"multi_last":["k.*"]}`)})
		for len(w.deferred) > 0 {
			if written < 6*keys && rapid.Bool().Draw(t, "write") {
				w.deferring = false
				write()
				w.deferring = true
				continue
			}
			next := w.deferred[0]
			w.deferred = w.deferred[1:]
			next()
		}
		if len(w.replies) != keys+1 {
			t.Fatalf("%d answers for %d keys, the last is %q", len(w.replies), keys, w.replies[len(w.replies)-1].header)
		}
		round := map[string]int{}
		for _, r := range w.replies[:keys] {
			n := 0
			fmt.Sscan(string(r.body), &n)
			round[string(header.Get(r.header, header.Subject))] = n
		}
		first, last := round["k.00"], round["k.00"]
		for i := range keys {
			n, ok := round[fmt.Sprintf("k.%02d", i)]
			if !ok || n > last || n < first-1 {
				t.Fatalf("key %d has the value of round %d after %d: %v", i, n, last, round)
			}
			last = n
		}
		if end := string(w.replies[keys].header); !strings.Contains(end, "204") {
			t.Fatalf("the end is %q", end)
		}
	})
}

// TestMultiLastTakesNoPatternOfVeryManyTokens asks with a pattern as deep as clients may subscribe to, and with a deeper one.
func TestMultiLastTakesNoPatternOfVeryManyTokens(t *testing.T) {
	w := filledWorld(t, 3)
	deep := strings.Repeat("*.", subject.TokensMax-1) + "a"
	for pattern, want := range map[string]string{deep: "404 No Results", "*." + deep: "408 Bad Request"} {
		got, _ := w.request("DIRECT.GET.S", nil, fmt.Sprintf(`{"multi_last":[%q]}`, pattern))
		if len(got) != 1 || !strings.Contains(string(got[0].header), want) {
			t.Errorf("%d tokens: want %s, got %+v", subject.TokenCount(pattern), want, got)
		}
	}
}

// Simulations shrink the steps of a search, so that writes fall between them. The search must end all the same.
func TestScaledSearchCatchesUpWithAPublisher(t *testing.T) {
	const keys, fewestSteps, mostSteps = 8, 5, 50
	w := newWorld()
	w.scale = 13
	w.request("STREAM.CREATE.K", nil, `{"name":"K","subjects":["k.*"],"allow_direct":true}`)
	writeAll := func() {
		w.deferring = false
		for key := range keys {
			w.publish(fmt.Sprint("k.", key), nil, nil)
		}
		w.deferring = true
	}
	writeAll()

	w.replies = nil
	w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API.DIRECT.GET.K"), Reply: []byte("r"), Body: []byte(`{"multi_last":["k.*"]}`)})
	steps := 0
	for ; len(w.deferred) > 0 && steps < mostSteps; steps++ {
		writeAll()
		due := w.deferred
		w.deferred = nil
		for _, next := range due {
			next()
		}
	}
	if len(w.replies) != keys+1 || steps < fewestSteps {
		t.Errorf("%d answers for %d keys after %d steps", len(w.replies), keys, steps)
	}
}
