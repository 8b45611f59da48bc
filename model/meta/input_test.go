package meta

import (
	"errors"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
)

// TestAcceptedNamesSurviveACheckpoint covers restores, which take the name from a subject. A checkpoint has it in JSON, which cannot
// represent every byte.
func TestAcceptedNamesSurviveACheckpoint(t *testing.T) {
	limits := limitsOf(jsapi.Unlimited())
	for _, name := range []string{"S", "ü", "\x00", "\xff"} {
		config := &jsapi.StreamConfig{Name: name, Subjects: []string{"s"}}
		if config.Normalize(limits, false) != nil {
			continue
		}
		m, restored := New(), New()
		apply(m, 1, Create("A", config, limits))
		data, _ := m.AppendSection(nil, uint64(FirstGroup))
		if err := restored.RestoreSection(uint64(FirstGroup), data); err != nil || restored.Stream("A", name) == nil {
			t.Errorf("stream %q is lost: %v", name, err)
		}
	}
}

func TestStreamsBeingRestoredCountAgainstMaxStreams(t *testing.T) {
	m, limits := New(), limitsOf(jsapi.Unlimited())
	limits.Account.MaxStreams = 1
	apply(m, 1, Create("A", normalised(t, jsapi.StreamConfig{Name: "S"}).ForRestore("1"), limits))
	second := Create("A", normalised(t, jsapi.StreamConfig{Name: "T"}).ForRestore("2"), limits)
	if r := result(t, apply(m, 2, second)); !jsapi.CodeMaximumStreamsLimit.Is(r.Err) {
		t.Fatalf("second restore: %v", r.Err)
	}
}

func TestSessionStreamIsExemptFromMaxStreamsFromVersion18(t *testing.T) {
	limits := limitsOf(jsapi.Unlimited())
	limits.Account.MaxStreams = 1
	for _, names := range [][]string{{"S", jsapi.SessionStream, "T"}, {jsapi.SessionStream, "S", "T"}} {
		for version, want := range map[rules.Version]int{17: 1, 18: 2} { // order-free: independent cases
			m := New()
			apply(m, 1, command.RaiseVersionArgs{To: version}.Command())
			for i, name := range names {
				apply(m, int64(i+2), Create("A", normalised(t, jsapi.StreamConfig{Name: name}), limits))
			}
			if got := len(m.AllOf("A")); got != want || m.Stream("A", "T") != nil {
				t.Errorf("version %v has created %d of %q", version, got, names)
			}
		}
	}
}

func TestSessionsAndRestoresFitBesideReservationsFromVersion18(t *testing.T) {
	ofServer, ofAccount := limitsOf(jsapi.Unlimited()), limitsOf(jsapi.Unlimited())
	ofServer.ServerMaxStore, ofAccount.Account.MaxStore = 1000, 1000
	for _, test := range []struct {
		config *jsapi.StreamConfig
		fits   bool
	}{
		{normalised(t, jsapi.StreamConfig{Name: jsapi.SessionStream}), true},
		{normalised(t, jsapi.StreamConfig{Name: jsapi.SessionStream, MaxBytes: 1}), false},
		{normalised(t, jsapi.StreamConfig{Name: "T"}), false},
		{normalised(t, jsapi.StreamConfig{Name: "T"}).ForRestore("token"), true},
		{normalised(t, jsapi.StreamConfig{Name: "T", MaxBytes: 1}).ForRestore("token"), false},
	} {
		for _, limits := range []*jsapi.Limits{ofServer, ofAccount} {
			for _, version := range []rules.Version{17, 18} {
				m := New()
				apply(m, 1, command.RaiseVersionArgs{To: version}.Command())
				apply(m, 2, Create("A", normalised(t, jsapi.StreamConfig{Name: "S", MaxBytes: 1000}), limits))
				if r := result(t, apply(m, 3, Create("A", test.config, limits))); (r.Err == nil) != (test.fits && version == 18) {
					t.Errorf("version %v answers %s with %v", version, test.config.AppendJSON(nil), r.Err)
				}
			}
		}
	}
}

// TestInvalidSourceFilterIsRejected matters because the filter is copied into the header of every sourced message.
func TestInvalidSourceFilterIsRejected(t *testing.T) {
	m, limits := New(), limitsOf(jsapi.Unlimited())
	bad := normalised(t, jsapi.StreamConfig{Name: "S", Sources: []*jsapi.StreamSource{{Name: "O"}}})
	bad.Sources[0].FilterSubject = "a\r\nNats-Rollup: all" // a server of an earlier release proposes this unchecked
	if r := result(t, apply(m, 1, Create("A", bad, limits))); !jsapi.CodeStreamCreate.Is(r.Err) {
		t.Errorf("create: %v", r.Err)
	}
	apply(m, 2, Create("B", normalised(t, jsapi.StreamConfig{Name: "S"}), limits))
	if r := result(t, apply(m, 3, Update("B", bad, limits))); !jsapi.CodeStreamUpdate.Is(r.Err) {
		t.Errorf("update: %v", r.Err)
	}
}

func TestImpossibleConfigInACheckpointIsAnError(t *testing.T) {
	for _, config := range []string{`{"name":"S","num_replicas":-1}`, `{"name":"S","sources":[null]}`} {
		if err := New().RestoreSection(uint64(FirstGroup), appendStream(nil, &Stream{JSON: []byte(config)})); !errors.Is(err, ErrSection) {
			t.Errorf("%s: %v", config, err)
		}
	}
}

func TestForwardedCommandsAreValidated(t *testing.T) {
	var v View
	for _, c := range []command.Command{Form(), v.Register(&Server{ID: 1}), v.Converged(16, 1), v.Replace(&Stream{}, 2)} {
		if err := CheckForwarded(&c); err != nil {
			t.Errorf("%v: %v", &c, err)
		}
	}
	junk := []byte("{")
	for _, c := range []command.Command{
		{Kind: command.Publish}, v.Register(&Server{}), command.CreateStreamArgs{Proposal: []byte("{}")}.Command(),
		command.ConvergeArgs{View: junk}.Command(), command.PlaceStreamArgs{Proposal: junk}.Command(),
	} {
		if CheckForwarded(&c) == nil {
			t.Errorf("%v is accepted", &c)
		}
	}
}
