package mapping

import (
	"bytes"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/header"
	"weir/model/mqtt"
	"weir/model/subject"
	_ "weir/spec/testseed"
	"weir/transport/mqttwire"
)

func TestTopicsHaveTheSubjectsOfNATSServer(t *testing.T) {
	for topic, want := range map[string]string{
		"a/b": "a.b", "/a": "/.a", "a/": "a./", "a//b": "a./.b", "/": "/./", "a.b": "a//b", "+/a/#": "*.a.>",
		"a b/\t": "a/20b./09", "*/>/a*": "/2A./3E.a*", // which it refuses, or takes for wildcards
	} {
		if got := string(AppendSubject(nil, []byte(topic))); got != want {
			t.Errorf("the subject of %q is %q, want %q", topic, got, want)
		}
	}
}

var awkward = rapid.StringOfN(rapid.RuneFrom([]rune("/. \t\r\n\f\x7f*>$%=:20A3Eé")), 0, 8, -1)

func TestEveryTopicComesBackFromItsSubject(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		topic := awkward.Filter(func(s string) bool { return s != "" }).Draw(t, "topic")
		to := AppendSubject(nil, []byte(topic))
		if back := AppendTopic(nil, to); !subject.ValidLiteral(to) || string(back) != topic {
			t.Fatalf("%q has the subject %q, which has the topic %q", topic, to, back)
		}
	})
}

func TestFilter(t *testing.T) {
	for text, want := range map[string]mqtt.Filter{
		"a/+": {Pattern: "a.*"}, "$share/g h/#": {Group: "g/20h", Pattern: ">"}, "$share": {Pattern: "$share"},
		"a+": {}, "#/a": {}, "$share/g": {}, "$share/g/": {}, "$share//a": {}, "$share/+/a": {},
		strings.Repeat("a", SubjectBytesMax+1): {}, strings.Repeat("/", subject.TokensMax): {},
	} {
		if got, ok := Filter([]byte(text)); ok != (want != mqtt.Filter{}) || ok && got != want {
			t.Errorf("%.20q is %+v, %v; want %+v", text, got, ok, want)
		}
	}
}

func TestAllPropertiesComeBackFromTheHeader(t *testing.T) {
	names := rapid.OneOf(awkward, rapid.SampledFrom([]string{"key", fieldType, fieldQoS, fieldResponse, fieldProperty}))
	rapid.Check(t, func(t *rapid.T) {
		var sent mqttwire.Properties
		ids := []mqttwire.PropertyID{
			mqttwire.PayloadFormatIndicator, mqttwire.MessageExpiryInterval, mqttwire.ResponseTopic, mqttwire.CorrelationData, mqttwire.ContentType,
			mqttwire.UserProperty, mqttwire.UserProperty,
		}
		for _, id := range rapid.Permutation(ids).Draw(t, "ids")[rapid.IntRange(0, len(ids)).Draw(t, "skipped"):] {
			p := mqttwire.Property{ID: id, Int: 1, Name: []byte(names.Draw(t, "name")), Value: []byte(awkward.Draw(t, "value"))}
			if id == mqttwire.ResponseTopic {
				p.Value = append(p.Value, 'r')
			}
			if id == mqttwire.CorrelationData {
				p.Value = append(p.Value, rapid.SliceOfN(rapid.Byte(), 0, 3).Draw(t, "binary")...)
			}
			sent = sent.Append(p)
		}
		hdr := AppendHeader(nil, 1, sent.AppendInt(mqttwire.TopicAlias, 1))
		if got := new(Translator).AppendProperties(nil, hdr, nil, 0); !header.Valid(hdr) || !bytes.Equal(got, sent) {
			t.Fatalf("%q has the header %q, which has the properties %q", sent, hdr, got)
		}
		_, asked := sent.Bytes(mqttwire.ResponseTopic)
		if response, _ := Request(hdr); asked != (response != nil) {
			t.Fatalf("the header %q has the response subject %q", hdr, response)
		}
	})
}

func TestWhatMQTTCannotCarryIsLeftOut(t *testing.T) {
	hdr := "NATS/1.0\r\nNmqtt-Format:2\r\nNmqtt-Expiry:soon\r\nContent-Type:a\r\nContent-Type:b\r\nbad:\xff\r\nNmqtt-Property:k=%00\r\n\r\n"
	want := mqttwire.Properties(nil).AppendBytes(mqttwire.ContentType, []byte("a"))
	if got := new(Translator).AppendProperties(nil, []byte(hdr), []byte("\xff"), 0); !bytes.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}
