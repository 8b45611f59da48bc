package jsapi

import (
	"testing"
)

// FuzzConfigs reads configurations as requests do. What passes Normalize has to survive its canonical form.
func FuzzConfigs(f *testing.F) {
	f.Add([]byte(`{"name":"S","subjects":["a.*"],"max_age":1000000000}`), []byte(`{"durable_name":"C","backoff":[1,2]}`))
	f.Fuzz(func(t *testing.T, streamBody, consumerBody []byte) {
		var stream StreamConfigRequest
		if Decode(streamBody, &stream, true) != nil || stream.Normalize(&Limits{Account: Unlimited()}, stream.Pedantic) != nil {
			return
		}
		text := stream.StreamConfig.AppendJSON(nil)
		again, err := ParseStreamConfig(text)
		if err != nil || string(again.AppendJSON(nil)) != string(text) {
			t.Fatalf("%s became %+v: %v", text, again, err)
		}
		var consumer ConsumerConfig
		if Decode(consumerBody, &consumer, true) != nil || consumer.Normalize(again, &Limits{Account: Unlimited()}, false) != nil {
			return
		}
		text = consumer.AppendJSON(nil)
		if parsed, err := ParseConsumerConfig(text); err != nil || string(parsed.AppendJSON(nil)) != string(text) {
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
		err := Decode([]byte(body), new(StreamConfigRequest), true)
		if !CodeInvalidJSON.Is(err) || err.Description != want {
			t.Errorf("%s: got %v, want %s", body, err, want)
		}
	}
	if err := Decode(nil, new(StreamConfigRequest), true); err != nil {
		t.Errorf("empty body: %v", err)
	}
	var config StreamConfigRequest
	if err := Decode([]byte(`{"foo":1,"name":"S"}`), &config, false); err != nil || config.Name != "S" {
		t.Errorf("lenient: %v", err)
	}
	if err := Decode([]byte(`{"name":`), &config, false); !CodeInvalidJSON.Is(err) {
		t.Errorf("lenient, broken: %v", err)
	}
}
