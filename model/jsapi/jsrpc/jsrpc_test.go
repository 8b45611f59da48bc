package jsrpc

import (
	"testing"

	"weir/model/jsapi"
)

// FuzzConfigs reads configurations as requests do. What passes Normalize has to survive its canonical form.
func FuzzConfigs(f *testing.F) {
	f.Add([]byte(`{"name":"S","subjects":["a.*"],"max_age":1000000000}`), []byte(`{"durable_name":"C","backoff":[1,2]}`))
	f.Fuzz(func(t *testing.T, streamBody, consumerBody []byte) {
		var stream StreamConfigRequest
		if jsapi.Decode(streamBody, &stream, true) != nil || stream.Normalize(&jsapi.Limits{Account: jsapi.Unlimited()}, stream.Pedantic) != nil {
			return
		}
		text := stream.StreamConfig.AppendJSON(nil)
		again, err := jsapi.ParseStreamConfig(text)
		if err != nil || string(again.AppendJSON(nil)) != string(text) {
			t.Fatalf("%s became %+v: %v", text, again, err)
		}
		var consumer jsapi.ConsumerConfig
		if jsapi.Decode(consumerBody, &consumer, true) != nil || consumer.Normalize(again, &jsapi.Limits{Account: jsapi.Unlimited()}, false) != nil {
			return
		}
		text = consumer.AppendJSON(nil)
		if parsed, err := jsapi.ParseConsumerConfig(text); err != nil || string(parsed.AppendJSON(nil)) != string(text) {
			t.Fatalf("%s became %+v: %v", text, parsed, err)
		}
	})
}

func TestDecodeErrors(t *testing.T) {
	for body, want := range map[string]string{
		`{"foo":1}`:            `invalid JSON: json: unknown field "foo"`,
		`zzz`:                  `invalid JSON: invalid character 'z' looking for beginning of value at offset 1`,
		`{"retention":"foo"}`:  `invalid JSON: can not unmarshal "\"foo\""`,
		`{`:                    `invalid JSON: unexpected EOF`,
		`{"name":"a"} garbage`: `invalid JSON: invalid character 'g' looking for beginning of value at offset 14`,
	} {
		err := jsapi.Decode([]byte(body), new(StreamConfigRequest), true)
		if !jsapi.CodeInvalidJSON.Is(err) || err.Description != want {
			t.Errorf("%s: got %v, want %s", body, err, want)
		}
	}
	if err := jsapi.Decode(nil, new(StreamConfigRequest), true); err != nil {
		t.Errorf("empty body: %v", err)
	}
	var config StreamConfigRequest
	if err := jsapi.Decode([]byte(`{"foo":1,"name":"S"}`), &config, false); err != nil || config.Name != "S" {
		t.Errorf("lenient: %v", err)
	}
	if err := jsapi.Decode([]byte(`{"name":`), &config, false); !jsapi.CodeInvalidJSON.Is(err) {
		t.Errorf("lenient, broken: %v", err)
	}
}
