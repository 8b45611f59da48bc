package simulate

import (
	"regexp"
	"strings"
	"testing"
)

func TestOnlySelectsPlantsByNameAndByPattern(t *testing.T) {
	out, code := run(t, Options{ListPlants: true, Only: []string{"skips-fsync", "mqtt-*", "mqtt-two-owners"}})
	if code != 0 || !regexp.MustCompile(`^(mqtt-.+\n){2,}skips-fsync .+\n$`).MatchString(out) || strings.Count(out, "mqtt-two-owners ") != 1 {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestASurveyRunsOnlyTheSelectedPlants(t *testing.T) {
	// This plant is no patch, so it needs no other build.
	var out strings.Builder
	code := surveyPlants(&Options{Plant: knownPlant, Only: []string{"skips-fsync"}}, &out)
	if code != 0 || !strings.Contains(out.String(), "\nskips-fsync ") || !strings.HasSuffix(out.String(), "\n1 passed, 0 failed\n") {
		t.Errorf("exit code %d: %s", code, &out)
	}
}

func TestOnlyIsRefusedWhereItWouldSelectNothing(t *testing.T) {
	for want, o := range map[string]Options{
		`no planted bug matches "mqtt"`: {Plant: knownPlant, Only: []string{"skips-fsync", "mqtt"}},
		`no planted bug matches "["`:    {ListPlants: true, Only: []string{"["}},
		"--only needs --plant known":    {Plant: "skips-fsync", Only: []string{"skips-fsync"}},
	} {
		if out, code := run(t, o); code != 2 || !strings.Contains(out, want) {
			t.Errorf("exit code %d and %q, want 2 and %q", code, out, want)
		}
	}
}
