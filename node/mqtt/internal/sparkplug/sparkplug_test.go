package sparkplug

import "testing"

func TestTopics(t *testing.T) {
	type kinds struct{ birth, death, certificate bool }
	for topic, want := range map[string]kinds{
		"spBv1.0/plant/NBIRTH/press":                         {birth: true},
		"spBv1.0/plant/DBIRTH/press/valve":                   {birth: true},
		"spBv1.0/plant/NDEATH/press":                         {death: true},
		"spBv1.0/plant/DDEATH/press/valve":                   {death: true},
		"$sparkplug/certificates/spBv1.0/plant/NBIRTH/press": {certificate: true},
		"$sparkplug/certificates/spBv1.0/plant/NDEATH/press": {},
		"spBv1.0/plant/NDATA/press":                          {},
		"spBv1.0/plant/NBIRTH":                               {},
		"spBv1.0/plant/DBIRTH/press/valve/more":              {},
		"spAv1.0/plant/NBIRTH/press":                         {},
		"spBv1.0/":                                           {},
	} {
		if got := (kinds{IsBirth([]byte(topic)), IsDeath([]byte(topic)), IsCertificate([]byte(topic))}); got != want {
			t.Errorf("%s: %+v, want %+v", topic, got, want)
		}
	}
}

func TestStamp(t *testing.T) {
	// The metric holds what looks like a timestamp.
	const metric, old, now = "\x12\x02\x08\x07", "\x08\x05", "\x08\xac\x02"
	for payload, want := range map[string]string{
		metric:             metric + now,
		old + metric:       now + metric,
		metric + old:       metric + now,
		old + metric + old: old + metric + now, // the last one counts
		old + metric[:3]:   old + metric[:3],
		"{|":               "{|",
		"\x00":             "\x00",
	} {
		given := []byte(payload)
		if got := Stamp(given, 300); string(got) != want || string(given) != payload {
			t.Errorf("% x became % x and left % x, want % x", payload, got, given, want)
		}
	}
}
