package jsapi

import "testing"

// TestNamesOfCopyConsumers pins the consumer names that nats-server generates for the same streams.
func TestNamesOfCopyConsumers(t *testing.T) {
	sources := Copier{Account: "$G", Config: &StreamConfig{Name: "DOWN", Sources: []*StreamSource{{Name: "WQ"}, {Name: "IN"}}}}
	mirror := Copier{Account: "$G", Config: &StreamConfig{Name: "MIR", Mirror: &StreamSource{Name: "IN"}}}
	for _, test := range []struct {
		copier Copier
		origin *StreamSource
		want   string
	}{
		{sources, sources.Config.Sources[0], "JS_SRC_SAWFrKtM"},
		{sources, sources.Config.Sources[1], "JS_SRC_SAWFrKtM"},
		{mirror, mirror.Config.Mirror, "JS_MIRROR_L9fwEMNd"},
	} {
		if got := test.copier.Consumer(test.origin); got.Name != test.want || got.Own {
			t.Errorf("%s: consumer %+v, want %s", test.copier.Config.Name, got, test.want)
		}
	}
	if got := Identity(1797522327844647828); got != "92qAXqOw" {
		t.Errorf("identity %s", got)
	}
}
