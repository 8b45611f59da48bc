package jsapi

import (
	"encoding/json"
	"testing"
)

func TestJSONIsTheSameWithEveryVersionOfGo(t *testing.T) {
	const replacement = "\ufffd"
	type name string
	type document struct {
		Name    name
		Omitted string `json:",omitempty"`
		Pointer *string
		List    []any
		None    map[string]string
		Raw     json.RawMessage
		Storage StorageType
	}

	for _, c := range []struct {
		value any
		want  string
	}{
		{value: "a\xff" + replacement + "\xe2\x82", want: `"a\ufffd` + replacement + `\ufffd\ufffd"`},
		{value: "<&\b\f\x00\u2028é", want: `"\u003c\u0026\b\f\u0000\u2028é"`},
		{
			value: map[string]map[string]string{"S": {"\xff": "4", replacement: "3", "é": "2", "\x80": "\x80"}},
			want:  `{"S":{"\ufffd":"\ufffd","é":"2","` + replacement + `":"3","\ufffd":"4"}}`,
		},
		{value: SubjectCounts{{Subject: "\xff" + replacement, Msgs: 1}}, want: `{"\ufffd` + replacement + `":1}`},
		{
			value: &document{Name: "\xff", Pointer: new("\xff"), List: []any{"\xff", nil, json.Number("1")}, Raw: []byte(`[ "\ufffd<" ]`)},
			want:  `{"Name":"\ufffd","Pointer":"\ufffd","List":["\ufffd",null,1],"None":null,"Raw":["\ufffd\u003c"],"Storage":"file"}`,
		},
	} {
		if got := string(AppendJSON(nil, c.value)); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
