//go:build unix

package bench

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRatioIsAboveOneWhenWeirIsBetter(t *testing.T) {
	two, four := 2.0, 4.0
	if r := ratio(&four, &two, true); *r != 2 {
		t.Errorf("4 op/s against 2 gives %v", *r)
	}
	if r := ratio(&two, &four, false); *r != 2 {
		t.Errorf("2 ms against 4 gives %v", *r)
	}
	if ratio(nil, &two, true) != nil || ratio(&two, nil, true) != nil {
		t.Error("a missing figure gives a ratio")
	}
}

func TestMedianOfRounds(t *testing.T) {
	samples := []sample{{{value: 9}}, {{value: 1}}, {{value: 5}}}
	if m := median(samples, 0, valueOf); *m != 5 {
		t.Errorf("median of 9, 1, 5 is %v", *m)
	}
	if m := median(samples[:2], 0, valueOf); *m != 1 {
		t.Errorf("the lower of two middle values of 9, 1 is %v", *m)
	}
	if median(nil, 0, valueOf) != nil || median(samples, 0, cpuOf) != nil {
		t.Error("nothing measured gives a median")
	}
}

func TestNoSyncsDiffersFromSyncsNotCounted(t *testing.T) {
	var samples [columnCount][]sample
	samples[weirColumn] = []sample{{{counted: true, lock: 3}, {}}}
	rows := rowsOf(work{}, samples)
	if *rows[0].WeirSyncs != 0 || *rows[0].WeirLock != 3 || rows[1].WeirSyncs != nil || rows[1].WeirLock != nil {
		t.Errorf("rows are %+v", rows)
	}
}

func TestBusiestServerIsThatOfTheMeasurement(t *testing.T) {
	before := counters{lockSeconds: [...]float64{10, 1, 1}}
	after := counters{lockSeconds: [...]float64{11, 4, 3}}
	if sum, busiest := after.lockSince(&before); sum != 6 || busiest != 3 {
		t.Errorf("the engines ran for %v seconds and the busiest for %v, want 6 and 3", sum, busiest)
	}
}

func TestWrittenBytesAreThoseOfTheServerWithTheMostWrites(t *testing.T) {
	if most := (writeCounters{110, 40, 30}).mostSince(writeCounters{100, 10, 10}); most != 30 {
		t.Errorf("servers that wrote 10, 30 and 20 bytes give %d", most)
	}
}

func TestSeriesValue(t *testing.T) {
	const metrics = "# HELP a 1\na{b=\"c d\"} 2.5e+06\nb{} 7\n"
	if a, c := seriesValue(metrics, "a{"), seriesValue(metrics, "c{"); a != 2.5e6 || c != 0 {
		t.Errorf("a series gives %v, and a missing one %v", a, c)
	}
}

func TestWorksAreChosenByName(t *testing.T) {
	chosen, err := choose([]string{kvGet, publishAsync}, works)
	if err != nil || len(chosen) != 2 || chosen[0].name != publishAsync {
		t.Errorf("chosen %v: %v", chosen, err)
	}
	if _, err := choose([]string{"nothing"}, clusterWorks); err == nil || !strings.Contains(err.Error(), kvGet) {
		t.Errorf("an unknown name gave %v", err)
	}
}

func TestRowsOfTheTable(t *testing.T) {
	w := work{name: publishSync1}
	var samples [columnCount][]sample
	samples[weirColumn] = []sample{{{work: publishSync1, unit: "op/s", value: 300, cpu: 7}}}
	samples[alwaysColumn] = []sample{{{work: publishSync1, unit: "op/s", value: 100}}}
	rows := rowsOf(w, samples)
	bare := 150.0
	rows = append(rows, Row{Work: bareAppend, Weir: &bare})
	compareBare(rows)
	if r := rows[0]; *r.Weir != 300 || r.PeerDefault != nil || *r.RatioAlways != 3 || *r.RatioBare != 2 || *r.WeirCPU != 7 {
		t.Errorf("got %+v", r)
	}
	var out strings.Builder
	if err := WriteTable(&out, rows); err != nil || !strings.Contains(out.String(), " (bare 2.00)") {
		t.Errorf("table is\n%s", out.String())
	}
}

func TestMediansHaveTheirSpread(t *testing.T) {
	var samples [columnCount][]sample
	samples[weirColumn] = []sample{{{unit: "op/s", value: 900}}, {{value: 100}}, {{value: 500}}}
	samples[defaultColumn] = []sample{{{value: 250}}}
	rows := rowsOf(work{}, samples)
	if r := rows[0]; *r.WeirSpread != (Spread{100, 900}) || r.PeerDefaultSpread != nil || r.PeerAlwaysSpread != nil {
		t.Errorf("got %+v", r)
	}

	var out strings.Builder
	if err := WriteTable(&out, rows); err != nil || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), "500 (100-900) 250 2.00") {
		t.Errorf("table is\n%s", out.String())
	}
}

func TestTableShowsAndExplainsOnlyWhatWasMeasured(t *testing.T) {
	var out strings.Builder
	succeed(t, WriteTable(&out, []Row{
		{Work: "written", Unit: "B/B", Weir: new(1.0)},
		{Work: "publish", Unit: "op/s", Weir: new(600.0), PeerDefault: new(300.0), RatioDefault: new(2.0), WeirSyncs: new(0.5)},
	}))

	var got []string
	for line := range strings.Lines(out.String()) {
		withoutMeaning, _, _ := strings.Cut(line, ":")
		got = append(got, strings.Join(strings.Fields(withoutMeaning), " "))
	}
	want := []string{
		"work unit weir reference ratio weir syncs", "written B/B 1.00 - - -", "publish op/s 600 300 2.00 0.5000",
		"", "ratio", "reference", "B/B", "syncs",
	}
	if !slices.Equal(got, want) {
		t.Errorf("table is\n%s", out.String())
	}
}

func TestEachRoundMeasuresTheServersOfTheWork(t *testing.T) {
	for _, c := range []struct {
		options Options
		work    work
		want    string // the servers of each round, sorted; the discarded round counts towards the first
	}{
		{Options{}, work{always: true}, "aaddllww adlw adlw"},
		{Options{DefaultsOnly: true}, work{always: true}, "ddww dw dw"},
		{Options{}, work{once: true}, "dlw"},
		{Options{RepeatLong: true}, work{once: true}, "ddllww dlw dlw"},
		{Options{Replicas: 1}, work{once: true, mqtt: true}, "dlmw"},
		{Options{Replicas: 3}, work{once: true, mqtt: true}, "dlw"},
	} {
		r := &run{Options: c.options, ctx: context.Background()}
		r.Rounds, r.Progress = 3, io.Discard
		for column, name := range map[int]string{weirColumn: "w", lazyColumn: "l", defaultColumn: "d", alwaysColumn: "a", mosquittoColumn: "m"} {
			r.servers[column] = &contender{name: name}
		}

		rounds := make([]string, r.Rounds)
		_, err := r.measure(c.work, func(_ work, server *contender, round int, _ time.Duration) (sample, error) {
			rounds[round] = string(slices.Sorted(slices.Values([]byte(rounds[round] + server.name))))
			return sample{{}}, nil
		})
		if got := strings.TrimSpace(strings.Join(rounds, " ")); err != nil || got != c.want {
			t.Errorf("%+v: the rounds are %q, want %q: %v", c.options, got, c.want, err)
		}
	}
}

func TestStealTimeIsNoted(t *testing.T) {
	before := parseProcessorTicks("cpu  100 0 100 100 0 0 0 10 0 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n")
	for stat, want := range map[string]string{
		"cpu  200 0 150 132 0 0 0 28 70 0\n": " (steal time 9 %)",
		"cpu  200 0 150 149 0 0 0 11 0 0\n":  "",
		"cpu  200 0 150 132\n":               "",
		"":                                   "",
	} {
		if got := stealNote(before, parseProcessorTicks(stat)); got != want {
			t.Errorf("%q gives %q, want %q", stat, got, want)
		}
	}
}

func TestStealTimeIsAFigureWhereItIsKnown(t *testing.T) {
	before, after := processorTicks{all: 100, stolen: 10}, processorTicks{all: 300, stolen: 11}
	if got := stealFigures(floorSteal, before, after); len(got) != 1 || got[0].value != 0.5 {
		t.Errorf("one tick of 200 gives %+v", got)
	}
	if got := stealFigures(floorSteal, processorTicks{}, processorTicks{}); len(got) != 0 {
		t.Errorf("a system without steal time gives %+v", got)
	}
}

func TestFloorTellsWhyItsServerHasFailed(t *testing.T) {
	_, err := floorLatencies(t.Context(), floorCommand, t.TempDir()+"/missing", 20)
	if err == nil || !strings.Contains(err.Error(), "missing/floor") {
		t.Errorf("the error is %v", err)
	}
}

func TestBareLoopsCountAtLeastOneSync(t *testing.T) {
	for _, loop := range []func(string, time.Duration) (float64, error){loopAppend, loopFilled} {
		if rate, err := loop(t.TempDir(), 1); err != nil || rate <= 0 {
			t.Errorf("%v syncs a second: %v", rate, err)
		}
	}
}

func TestFloorTimesEveryMessage(t *testing.T) {
	began := time.Now()
	latencies, err := floorLatencies(t.Context(), floorCommand, t.TempDir(), 20)
	if err != nil || len(latencies) != 20 || slices.Min(latencies) <= 0 || slices.Max(latencies) > time.Since(began) {
		t.Errorf("the latencies are %v: %v", latencies, err)
	}
}

func TestRandomArrivalsHaveExponentialGaps(t *testing.T) {
	var last time.Duration
	longGaps, used := 0, map[int]bool{}
	for _, a := range randomArrivals(0, 40_000) {
		if a.due-last > randomMeanGap {
			longGaps++
		}
		last = a.due
		used[a.connection] = true
	}
	// A share of 1/e of exponential gaps exceeds their mean.
	if last.Round(time.Second) != 10*time.Second || longGaps < 14_000 || longGaps > 15_500 || len(used) != 100 {
		t.Errorf("the arrivals take %v, with %d long gaps, on %d connections", last, longGaps, len(used))
	}
}

func TestOpenLoopTimesAPublishFromWhenItWasDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The sender is two seconds late for the first publish, which is still unanswered when the second is due.
		start := time.Now().Add(-2 * time.Second)
		latencies, err := publishOpenLoop(t.Context(), start, []arrival{{due: 0}, {due: 3 * time.Second}}, func(context.Context, int) error {
			time.Sleep(5 * time.Second)
			return nil
		})
		if want := []time.Duration{7 * time.Second, 5 * time.Second}; err != nil || !slices.Equal(latencies, want) {
			t.Errorf("the latencies are %v, want %v; error: %v", latencies, want, err)
		}
	})
}

func TestOpenLoopFailsWithoutAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := publishOpenLoop(t.Context(), time.Now(), []arrival{{}}, func(ctx context.Context, _ int) error {
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestNoWorkRunsInTheClearWithTLS(t *testing.T) {
	all := []work{mqttWorks[0], clientWindowWork, limitedWork}
	if kept, err := supportingTLS(all, false); err != nil || len(kept) != 1 || kept[0].name != clientWindowWork.name {
		t.Errorf("the works are %v: %v", kept, err)
	}
	if _, err := supportingTLS(all, true); err == nil || !strings.Contains(err.Error(), mqttQoS0) {
		t.Errorf("naming a work without TLS gives %v", err)
	}
}

func TestFigureThatOneServerLacksIsNoRatio(t *testing.T) {
	var samples [columnCount][]sample
	samples[weirColumn] = []sample{{{work: publishSync1, unit: "op/s", value: 2}, {work: bareAppend, unit: "op/s", value: 4}}}
	samples[defaultColumn] = []sample{{{work: publishSync1, unit: "op/s", value: 1}}}
	rows := rowsOf(work{}, samples)
	if len(rows) != 2 || *rows[0].RatioDefault != 2 || rows[1].PeerDefault != nil || rows[1].RatioDefault != nil || *rows[1].Weir != 4 {
		t.Errorf("rows are %+v", rows)
	}
}

func TestFailureOfTheReferenceCostsOnlyItsFigures(t *testing.T) {
	r := &run{Options: Options{Rounds: 3, Progress: io.Discard}, ctx: context.Background()}
	for column := range r.servers {
		r.servers[column] = &contender{}
	}
	for _, failing := range []int{defaultColumn, weirColumn} {
		failures := 0
		rows, err := r.measure(work{always: true}, func(_ work, server *contender, round int, limit time.Duration) (sample, error) {
			if server != r.servers[failing] {
				return sample{{unit: "op/s", value: 2}}, nil
			}
			failures++
			if failing != weirColumn && limit > time.Minute {
				t.Errorf("the reference may hang for %v", limit)
			}
			return nil, errors.New("it hangs")
		})
		switch {
		case failures != 1:
			t.Errorf("the server of column %d was tried %d times", failing, failures)
		case failing == weirColumn && (err == nil || rows != nil):
			t.Errorf("a failure of Weir gives %+v, %v", rows, err)
		case failing == defaultColumn && (err != nil || len(rows) != 1 || *rows[0].Weir != 2 || *rows[0].WeirLazy != 2 || rows[0].PeerDefault != nil):
			t.Errorf("a failure of the reference gives %+v, %v", rows, err)
		}
	}
}

func TestSlowReferenceGetsAsLongAsWeir(t *testing.T) {
	r := &run{Options: Options{Rounds: 2, Progress: io.Discard}, ctx: context.Background()}
	r.servers[weirColumn], r.servers[defaultColumn] = &contender{}, &contender{}

	var limits []time.Duration
	_, err := r.measure(work{slowPeer: true}, func(_ work, _ *contender, _ int, limit time.Duration) (sample, error) {
		limits = append(limits, limit)
		return sample{{unit: "ms", value: 1}}, nil
	})

	if want := slices.Repeat([]time.Duration{sampleMax}, 6); err != nil || !slices.Equal(limits, want) {
		t.Errorf("the rounds may take %v, want %v; error: %v", limits, want, err)
	}
}

func TestWithoutGoTheErrorSaysWhatToDo(t *testing.T) {
	for _, name := range []string{"PATH", "XDG_CACHE_HOME", "HOME"} {
		t.Setenv(name, t.TempDir())
	}
	_, err := contenders(context.Background(), Options{Peer: true, Progress: io.Discard})
	if err == nil || !strings.Contains(err.Error(), "needs Go") || !strings.Contains(err.Error(), "--peer") {
		t.Errorf("the error is %v", err)
	}
}
