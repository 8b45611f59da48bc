package faultgen

import (
	"math"
	"testing"
	"time"
)

func wantCode[V any](t *testing.T, input V, want string) {
	t.Helper()
	if got, ok := plainCode(input); ok != (want != "") || ok && got != want {
		t.Errorf("%#v is written as %q (%v), want %q", input, got, ok, want)
	}
}

func TestInputsAreWrittenWithoutTheirOwnTypes(t *testing.T) {
	type name string
	type order struct {
		ID    name
		wait  time.Duration
		next  *order
		stock map[name]uint8
	}
	wantCode(t, 0, "0")
	wantCode(t, uint8(3), "uint8(3)")
	wantCode(t, 2.0, "float64(2)")
	wantCode(t, []int{1, 2}, "[]int{1, 2}")
	wantCode(t, []order(nil), "nil")
	wantCode(t, []any{1, "a"}, `[]any{1, "a"}`)
	wantCode(t, []order{{ID: "a", wait: 5, next: &order{}, stock: map[name]uint8{"b": 1}}},
		`[]any{map[string]any{"ID": "a", "next": map[string]any{}, "stock": []any{[]any{"b", uint8(1)}}, "wait": int64(5)}}`)

	wantCode(t, func() {}, "")
	wantCode(t, []any{order{}}, "")
	wantCode(t, []float64{math.Inf(1)}, "")
}
