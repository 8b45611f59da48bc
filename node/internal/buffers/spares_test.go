package buffers

import "testing"

func TestSparesAreBoundedAndTakenOnce(t *testing.T) {
	var s Spares[int]
	for i := range SparesMax + 1 {
		s.Put(new(i))
	}
	for want := SparesMax - 1; want >= 0; want-- {
		if got := s.Take(); got == nil || *got != want {
			t.Fatalf("got %v, want object %d", got, want)
		}
	}
	if got := s.Take(); got != nil {
		t.Errorf("an empty list returns object %d", *got)
	}
}
