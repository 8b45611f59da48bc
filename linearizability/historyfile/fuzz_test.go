package historyfile

import (
	"strings"
	"testing"
)

// Whatever Read accepts can be written, and then stays the same through another reading.
func FuzzRead(f *testing.F) {
	f.Add(everyField)
	for line := range strings.Lines(everyField) {
		f.Add(declaration + line)
	}

	f.Fuzz(func(t *testing.T, text string) {
		streams, err := Read(strings.NewReader(text))
		if err != nil {
			return
		}
		var first, second strings.Builder
		if err := Write(&first, streams); err != nil {
			t.Fatal(err)
		}

		streams, err = Read(strings.NewReader(first.String()))
		if err != nil {
			t.Fatalf("%v, in:\n%s", err, &first)
		}
		if err := Write(&second, streams); err != nil || first.String() != second.String() {
			t.Errorf("%v:\n%s\nbecomes\n%s", err, &first, &second)
		}
	})
}
