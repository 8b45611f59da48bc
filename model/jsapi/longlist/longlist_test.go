package longlist

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	_ "weir/spec/testseed"
)

type holder struct {
	Name     string   `json:"name"`
	Subjects []string `json:"subjects"`
	Inner    *holder  `json:"inner"`
}

func (h *holder) LongList() (name string, list *[]string) { return "subjects", &h.Subjects }

// agrees decodes a text, padded to textMin, and compares the result with that of encoding/json.
func agrees(fatalf func(string, ...any), text string) (decoded bool) {
	padded := []byte(text + strings.Repeat(" ", textMin))
	var got, want holder
	decoded = Decode(padded, &got, func(rest []byte) bool { return json.Unmarshal(rest, &got) == nil })
	if decoded {
		if err := json.Unmarshal(padded, &want); err != nil {
			fatalf("%q is accepted in spite of %v", text, err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		fatalf("%q gives %+v, want %+v", text, got, want)
	}
	return decoded
}

func TestWhatEncodersWriteIsDecoded(t *testing.T) {
	value := holder{Name: `"subjects":["x"]`, Subjects: []string{"a.>", "", "ä €😀!", "\"\\/\b\f\n\r\t\x01\u2028"}}
	compact, _ := json.Marshal(value)
	indented, _ := json.MarshalIndent(value, "", "\t")
	for _, text := range []string{string(compact), string(indented), `{"subjects" : [ "a\/b" ]}`} {
		if !agrees(t.Fatalf, text) {
			t.Errorf("%s is left to encoding/json", text)
		}
	}
}

func TestAnyTextIsDecodedLikeEncodingJSONOrNotAtAll(t *testing.T) {
	piece := rapid.SampledFrom([]string{
		"a", "b", "c", " ", "ä", `\u003e`, `\n`, `\"`, `\\`, `","`, `","`, `" , "`, `\ud83d\ude00`, `\ud83d`, `\u+123`, `\u00`, `\x`, `\`, `"`, "\n",
		"\xc3", "\xa4", `",null,"`, `",,"`, `"],"subjects":["`, `"],"Subjects":["`, `"],"name":["`,
	})
	frame := rapid.SampledFrom([]string{
		`{"subjects":["@"]}`, `{"name":"n","subjects":["@"],"inner":{}}`, `{"inner":{"subjects":["@"]}}`, `{"subjects":["@",]}`,
		`{"inner":{"subjects":["@"]},"subjects":["z"]}`, `{"x\"subjects":["@"]}`, `{"subjects":["@"],"subjects":null}`, `{"subjects":["@`,
	})
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			pieces := rapid.SliceOfN(piece, 0, 5).Draw(t, "pieces")
			agrees(t.Fatalf, strings.Replace(frame.Draw(t, "frame"), "@", strings.Join(pieces, ""), 1))
		}
	})
}
