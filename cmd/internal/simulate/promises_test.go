package simulate

import "testing"

func TestAFailureNamesItsPromise(t *testing.T) {
	for class, want := range map[string]string{
		"corrupt-served": " (breaks promise 6 of the guarantees: corrupt data)",
		"mqtt-lost":      " (breaks promise 8 of the guarantees: MQTT)",
		"answered-late":  " (breaks no promise of the guarantees)",
		"no-progress":    "",
		"panic":          "",
	} {
		if got := promiseNote(class); got != want {
			t.Errorf("%s: got %q, want %q", class, got, want)
		}
	}
}
