package faultgen_test

import (
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
)

// savedCase finds the case in the comments of a failure file, as the release that saved the file has printed it.
var savedCase = regexp.MustCompile(`(?s)draw input: (\d+)\n.*draw faults: (.*?\n\})\n.*draw seed: (\w+)\n`)

// rapid wrote the files in testdata/saved when properties failed with the release that their directory names. Never write them anew.
func TestSavedFailuresReplayTheSameCase(t *testing.T) {
	files, err := filepath.Glob("testdata/saved/*/*.fail")
	if err != nil || len(files) == 0 {
		t.Fatalf("no failure files: %v", err)
	}
	setFlag(t, "rapid.checks", "0")
	for _, file := range files {
		t.Run(strings.TrimPrefix(file, "testdata/saved/"), func(t *testing.T) {
			setFlag(t, "rapid.failfile", file)
			replay := replayWithCheck
			switch name := filepath.Base(file); {
			case strings.HasPrefix(name, "schedules"):
				replay = replayWith(faultgen.Schedules(3, during))
			case strings.HasPrefix(name, "sites"):
				replay = replayWith(faultgen.SchedulesWithSites(3, during, fleet...))
			}

			saved := savedCase.FindStringSubmatch(strings.ReplaceAll(read(t, file), "\n# ", "\n"))
			if got, want := replay(t), strings.Join(saved[1:], " "); got != want {
				t.Errorf("%s replays\n%s\nwant\n%s", file, got, want)
			}
		})
	}
}

func replayWithCheck(t *testing.T) (replayed string) {
	faultgen.Check(t, 3, during, rapid.IntRange(1, 20), func(_ faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, input int) {
		seed := reflect.ValueOf(c).Elem().FieldByName("options").FieldByName("Seed").Uint()
		replayed = fmt.Sprintf("%d %#v %#v", input, faults, seed)
		c.PowerCut() // A property without any fault would fail.
	})
	return replayed
}

func replayWith(schedules *rapid.Generator[weirtest.Schedule]) func(*testing.T) string {
	return func(t *testing.T) (replayed string) {
		rapid.Check(t, func(t *rapid.T) {
			input := rapid.IntRange(1, 20).Draw(t, "input")
			faults := schedules.Draw(t, "faults")
			seed := rapid.Uint64().Draw(t, "seed")
			replayed = fmt.Sprintf("%d %#v %#v", input, faults, seed)
		})
		return replayed
	}
}
