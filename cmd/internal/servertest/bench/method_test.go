//go:build unix

package bench

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weir/cmd/internal/servertest/testbed"
)

func TestOrderIsRandomAndBalanced(t *testing.T) {
	openers := map[int]bool{}
	for range 500 {
		turns := slices.DeleteFunc(schedule(6), func(next turn) bool { return next.discarded })
		openers[turns[0].column] = true

		weirFirst := 0
		for round := range 6 {
			if slices.Index(turns, turn{column: weirColumn, round: round}) < slices.Index(turns, turn{column: defaultColumn, round: round}) {
				weirFirst++
			}
		}
		if weirFirst != 3 {
			t.Fatalf("Weir goes before the reference in %d of 6 rounds: %v", weirFirst, turns)
		}
	}
	if len(openers) != columnCount {
		t.Errorf("only the columns %v ever go first", openers)
	}
}

func TestRatiosArePairedWithoutTheFirstRound(t *testing.T) {
	weir, reference := &contender{}, &contender{}
	r := &run{Options: Options{Rounds: 3, Progress: io.Discard}, ctx: t.Context()}
	r.servers[weirColumn], r.servers[defaultColumn] = weir, reference
	rates := map[*contender][]float64{weir: {1, 200, 900, 400}, reference: {9999, 100, 300, 800}}

	rows, err := r.measure(work{}, func(_ work, server *contender, _ int, _ time.Duration) (sample, error) {
		rate := rates[server][0]
		rates[server] = rates[server][1:]
		return sample{{unit: "op/s", value: rate}}, nil
	})
	succeed(t, err)

	var out strings.Builder
	succeed(t, WriteTable(&out, rows))
	succeed(t, json.NewEncoder(&out).Encode(rows))
	for _, want := range []string{
		"400 (200-900)", "300 (100-800)", "2.00 (0.50-3.00)",
		`"ratio_default":1.33`, `"paired_default":{"median":2,"min":0.5,"max":3,"rounds":3}`,
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s is missing from\n%s", want, out.String())
		}
	}
}

func TestPairedTimesOfAnEvenNumberOfRounds(t *testing.T) {
	// The peer lacks the figure in the third round, and was left out of the fourth.
	weir := []sample{{{value: 1}}, {{value: 1}}, {{value: 1}}, {{value: 1}}}
	peer := []sample{{{value: 8}}, {{value: 2}}, {}}
	want := Paired{Median: 4, Spread: Spread{Min: 2, Max: 8}, Rounds: 2}
	if got := paired(weir, peer, 0, false); *got != want {
		t.Errorf("got %+v, want %+v", *got, want)
	}
}

func TestEachColumnIsAskedForMetricsOutsideOfItsRun(t *testing.T) {
	for column, status := range map[int]int{weirColumn: http.StatusOK, lazyColumn: http.StatusOK, defaultColumn: http.StatusNotFound} {
		var reads atomic.Int64
		monitor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			if reads.Add(1) > 1 {
				_, _ = io.WriteString(w, "\nweir_log_sync_seconds_count{} 60\n")
			}
		}))
		t.Cleanup(monitor.Close)
		node := new(testbed.Server)
		node.Monitor = monitor.Listener.Addr().String()
		r := &run{ctx: t.Context()}
		r.servers[column] = &contender{}
		measured := &trial{run: r, server: r.servers[column], nodes: []*testbed.Server{node}}

		s, err := measured.timed("", func(time.Time) (int, error) {
			if n := reads.Load(); n != 1 {
				t.Errorf("column %d: the warm-up or the run began after %d reads, want 1", column, n)
			}
			return 10, nil
		})
		succeed(t, err)
		if status == http.StatusOK && s[0].syncs != 3 {
			t.Errorf("column %d: 60 syncs in twice 10 operations give %v for each", column, s[0].syncs)
		}
	}
}

func TestPayloadsCannotBeCompressed(t *testing.T) {
	for _, data := range [][]byte{payload, applicationPayload, randomBytes(large64K.bytes)} {
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, err := w.Write(data)
		succeed(t, err)
		succeed(t, w.Close())
		if compressed.Len() < len(data) {
			t.Errorf("a payload of %d bytes shrinks to %d", len(data), compressed.Len())
		}
	}
}

func TestLongestPauseLiesBetweenTwoEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pauses pauseMeter
		for _, wait := range []time.Duration{time.Hour, time.Second, time.Minute, time.Second} {
			time.Sleep(wait)
			pauses.mark()
		}
		if longest := pauses.mark(); longest != time.Minute {
			t.Errorf("the longest pause is %v, want a minute", longest)
		}
	})
}
