package rules_test

import (
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
)

// unrecordedOptions says why the newest recording lacks an option. A new option is listed here until its release is recorded.
var unrecordedOptions = map[string]string{
	"stream.placement.preferred": "only a request to step down may have it",
}

// TestNewestRecordingHasEveryOption fails if no recorded stream or consumer has some option, because a change in how that option is replayed
// would go unnoticed. Only the configurations that the state machine has accepted count.
func TestNewestRecordingHasEveryOption(t *testing.T) {
	v := rules.Latest
	if _, err := os.Stat(recordingFile(v)); err != nil {
		v = rules.Previous
	}

	used := options{}
	used.addExtensions(t, "stream")
	used.addExtensions(t, "consumer")
	for _, r := range readRecordings(t, recordingFile(v)) {
		m, isStream := newMachine(r.Config).(*stream.Machine)
		if !isStream {
			continue
		}
		for i, entry := range r.Entries {
			command.Stamp(entry, v)
			m.Apply(m.Applied()+1, entry, &effect.List{})
			if (i+1)%digestEvery != 0 {
				continue
			}
			used.add("stream", reflect.ValueOf(m.Config()))
			for _, c := range m.Consumers() {
				used.add("consumer", reflect.ValueOf(c.Config()))
			}
		}
	}

	for _, option := range slices.Sorted(maps.Keys(used)) {
		switch _, hasReason := unrecordedOptions[option]; {
		case !used[option] && !hasReason:
			t.Errorf("%s lacks %s; draw it in generate_options_test.go, and list it in unrecordedOptions until it is recorded", recordingFile(v), option)
		case used[option] && hasReason:
			t.Errorf("%s has %s; remove it from unrecordedOptions", recordingFile(v), option)
		}
	}
}

// options says for the path of each option, such as "stream.mirror.name", whether some configuration has set it.
type options map[string]bool

// addExtensions adds Weir's own options, which are keys of the metadata, so that no type lists them.
func (o options) addExtensions(t *testing.T, owner string) {
	source, err := os.ReadFile("../jsapi/" + owner + "_extensions.go")
	must(t, err)
	keys := regexp.MustCompile(`ExtensionPrefix \+ "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	if len(keys) == 0 {
		t.Fatalf("found no extension of a %s", owner)
	}
	for _, key := range keys {
		o[owner+".metadata."+jsapi.ExtensionPrefix+key[1]] = false
	}
}

// add notes a value and everything in it.
func (o options) add(path string, v reflect.Value) {
	unlimited := v.CanInt() && v.Int() == -1
	o[path] = o[path] || !v.IsZero() && !unlimited

	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			o.add(path, v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			o.add(path, v.Index(i))
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			o[path+"."+key.String()] = true
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ","); name != "" {
				o.add(path+"."+name, v.Field(i))
			}
		}
	}
}
