package faultgen

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// fingerprint identifies values by their contents. The values themselves cannot be kept, because a property may change its input. Package fmt
// would print the addresses of pointers, and let a String method hide fields.
type fingerprint [sha256.Size]byte

// fingerprintOf returns the fingerprint of values. complete is false if different values may have the same one.
func fingerprintOf(values ...any) (_ fingerprint, complete bool) {
	d := describer{seen: map[reference]bool{}}
	text := d.describe(reflect.ValueOf(values))
	return sha256.Sum256([]byte(text)), !d.incomplete
}

type reference struct {
	address uintptr
	of      reflect.Type
}

type describer struct {
	seen       map[reference]bool // on the way to the present value
	incomplete bool
}

func (d *describer) describe(v reflect.Value) string {
	if kind := v.Kind(); kind == reflect.Pointer || kind == reflect.Map || kind == reflect.Slice {
		if v.IsNil() {
			return "nil " + v.Type().String()
		}
		r := reference{v.Pointer(), v.Type()}
		if d.seen[r] {
			d.incomplete = true
			return "cycle"
		}
		d.seen[r] = true
		defer delete(d.seen, r)
	}

	var parts []string
	switch v.Kind() {
	case reflect.Invalid:
		return "nil"
	case reflect.Pointer, reflect.Interface:
		parts = append(parts, d.describe(v.Elem()))
	case reflect.Struct:
		for i := range v.NumField() {
			parts = append(parts, d.describe(v.Field(i)))
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			parts = append(parts, d.describe(v.Index(i)))
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			parts = append(parts, d.describe(key)+d.describe(value))
		}
		slices.Sort(parts)
	case reflect.Func, reflect.Chan, reflect.UnsafePointer:
		d.incomplete = d.incomplete || !v.IsNil()
	default:
		parts = append(parts, fmt.Sprintf("%#v", scalar(v)))
	}
	return v.Type().String() + "{" + strings.Join(parts, ",") + "}"
}

// scalar returns a number, string or boolean without the methods of its type.
func scalar(v reflect.Value) any {
	switch {
	case v.CanInt():
		return v.Int()
	case v.CanUint():
		return v.Uint()
	case v.CanFloat():
		return v.Float()
	case v.CanComplex():
		return v.Complex()
	case v.Kind() == reflect.Bool:
		return v.Bool()
	}
	return v.String()
}
