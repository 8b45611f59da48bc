package jsapi

import "testing"

func TestParseCall(t *testing.T) {
	type parts struct {
		kind                                  CallKind
		prefix, stream, consumer, tail, local string
	}
	for subject, want := range map[string]parts{
		"orders.new":                {},
		"$KV.config.key":            {},
		"$JS.API":                   {},
		"$JS.hub.API":               {},
		"$JS.ACK.S.C.1.1.1.1.0":     {},
		"$JS.FC.S.C.token":          {},
		"$JS.API.INFO":              {kind: CallOther, local: "$JS.API.INFO"},
		"$JS.API.$KV.config.key":    {kind: CallOther, local: "$JS.API.$KV.config.key"},
		"$JS.hub.API.STREAM.INFO.S": {kind: CallOther, prefix: "$JS.hub.API.", local: "$JS.API.STREAM.INFO.S"},
		"$JS.API.API.INFO":          {kind: CallOther, prefix: "$JS.API.API.", local: "$JS.API.INFO"},
		"$JS.hub.API.$KV.config.a":  {kind: CallBucket, prefix: "$JS.hub.API.", local: "$KV.config.a"},
		"$JS.hub.API.$OBJ.files.a":  {kind: CallBucket, prefix: "$JS.hub.API.", local: "$OBJ.files.a"},
		"$JS.API.CONSUMER.CREATE.S": {kind: CallConsumerCreate, stream: "S", local: "$JS.API.CONSUMER.CREATE.S"},
		"$JS.API.DIRECT.GET.S.a.b":  {kind: CallDirectGet, stream: "S", tail: "a.b", local: "$JS.API.DIRECT.GET.S.a.b"},
		"$JS.*.API.CONSUMER.MSG.NEXT.S.*": {
			kind: CallPull, prefix: "$JS.*.API.", stream: "S", consumer: "*", local: "$JS.API.CONSUMER.MSG.NEXT.S.*",
		},
		// A filter can look like another request.
		"$JS.API.CONSUMER.CREATE.S.C.API.STREAM.CREATE.T": {
			kind: CallConsumerCreate, stream: "S", consumer: "C", tail: "API.STREAM.CREATE.T", local: "$JS.API.CONSUMER.CREATE.S.C.API.STREAM.CREATE.T",
		},
	} {
		text := []byte(subject)
		c := ParseCall(text)
		got := parts{c.Kind, string(c.Prefix), string(c.Stream), string(c.Consumer), string(c.Tail), string(c.AppendLocal(nil))}
		if got != want {
			t.Errorf("%s: got %+v, want %+v", subject, got, want)
		}
		if testing.AllocsPerRun(1, func() { c = ParseCall(text) }) > 0 {
			t.Errorf("%s: parsing allocates", subject)
		}
	}
}
