package counter

import (
	"strings"
	"testing"

	"weir/model/header"
	"weir/model/jsapi"
)

func TestAdd(t *testing.T) {
	for _, c := range []struct {
		from       Value
		incr, want string
		code       jsapi.Code
	}{
		{Zero(), "+5", "5", 0},
		{Value{Total: "5"}, "-7", "-2", 0},
		{Value{Total: "18446744073709551615"}, "1", "18446744073709551616", 0},
		{Zero(), "x", "", jsapi.CodeMessageIncrInvalid},
		{ValueOf(nil, []byte("no total")), "1", "", jsapi.CodeMessageCounterBroken},
		{Value{Total: "1", Sources: "null"}, "1", "", jsapi.CodeMessageCounterBroken},
		{Value{Total: strings.Repeat("9", DigitsMax)}, "1", "", jsapi.CodeStreamMessageExceedsMaximum},
	} {
		got, _, err := c.from.Add(&Update{Incr: []byte(c.incr)})
		if got.Total != c.want || c.code != 0 && !c.code.Is(err) {
			t.Errorf("%.20s + %s = %q, %v", c.from.Total, c.incr, got.Total, err)
		}
	}
}

func TestSourceContributesTheChangeOfItsTotal(t *testing.T) {
	v := Value{Total: "100"}
	for _, c := range [][3]string{{"4", "4", "104"}, {"10", "6", "110"}} { // source's total, increment, new total
		next, hdr, err := v.Add(&Update{Incr: []byte("1"), Source: []byte("O 1 > > a"), Payload: Value{Total: c[0]}.Payload()})
		if err != nil || string(header.Get(hdr, header.Incr)) != c[1] || next.Total != c[2] || ValueOf(hdr, next.Payload()) != next {
			t.Fatalf("source at %s: %+v, %q, %v", c[0], next, hdr, err)
		}
		v = next
	}
}
