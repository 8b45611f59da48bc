package jsapi

import (
	"strings"
	"testing"
)

func TestEveryKindOfValueCounts(t *testing.T) {
	for _, value := range []string{`12`, `-1`, `null`, `true`, `false`, `[]`, `{}`, `"a"`, `"\\"`, `"\"{[1,2],null\""`} {
		for more := range 2 {
			body := "[" + strings.Repeat(value+",", RequestValuesMax-2+more) + value + "]"
			if _, err := CheckRequestSize([]byte(body)); (err != nil) != (more > 0) {
				t.Errorf("%d too many of %s: %v", more, value, err)
			}
		}
	}
}

func TestOnlyAFlatListOfDeletedMessagesIsLeftOut(t *testing.T) {
	for _, c := range []struct{ body, want string }{
		{`{"state":{"deleted":[@1],"a":[2]}}`, `{"state":{"deleted":[],"a":[2]}}`},
		{`{"name":"deleted","deleted" : [ @1 ]}`, `{"name":"deleted","deleted" : []}`},
		{`{"deleted":[@"]"],"deliver_subject":"x"}`, ""},
		{`{"deleted":[@[1]],"deliver_subject":"x"}`, ""},
		{`{"deleted":[@{],"deliver_subject":"x"}`, ""},
		{`{"deleted":[@1`, ""},
		{`{"deleted":[1],"backoff":[@1]}`, ""},
		{`{"deleted":[@1],"backoff":[@1]}`, ""},
	} {
		for _, n := range []int{RequestValuesMax, RequestBytesMax} {
			got, err := CheckRequestSize([]byte(strings.ReplaceAll(c.body, "@", strings.Repeat("1,", n))))
			if (err != nil) != (c.want == "") || err == nil && string(got) != c.want {
				t.Errorf("%s with %d numbers: %.60q, %v", c.body, n, got, err)
			}
		}
	}
}
