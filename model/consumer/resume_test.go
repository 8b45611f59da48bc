package consumer

import (
	"testing"

	"weir/model/effect"
	"weir/model/rules"
)

func TestOnlyAResetIsRestoredBeyondTheEnd(t *testing.T) {
	const last, target = 10, 20
	params := Params{ID: 1, Config: explicit()}
	s := New(params, denseLog{n: last}, 0)
	if _, refused := s.Reset(&Batch{Index: 1, Out: new(effect.List), Rules: rules.Latest}, target); refused != nil {
		t.Fatal(refused)
	}
	reset := s.Capture().Progress()

	for _, test := range []struct {
		name     string
		progress Progress
		version  rules.Version
		cursor   uint64
	}{
		{name: "a reset", progress: reset, version: rules.Latest, cursor: target},
		{name: "a reset under the former rules", progress: reset, version: rules.Version(rules.RestoreKeepsReset) - 1, cursor: last + 1},
		{name: "saved later than the messages", progress: Progress{Delivered: reset.Delivered}, version: rules.Latest, cursor: last + 1},
		{name: "has delivered", progress: Progress{Delivered: Position{Consumer: 1, Stream: target - 1}, Next: target}, version: rules.Latest, cursor: last + 1},
	} {
		restored := New(params, denseLog{n: last}, 0)
		restored.Resume(&test.progress, test.version)
		if got := restored.Cursor(); got != test.cursor {
			t.Errorf("%s: the consumer goes on at %d, want %d", test.name, got, test.cursor)
		}
	}
}
