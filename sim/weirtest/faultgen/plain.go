package faultgen

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A printed test stands outside the function that may have declared the type of the input, and cannot set the private fields of other
// packages. So it holds the input in the plain form that Case.Input describes, which needs only the types of the language.

// plainCode returns a Go expression for the plain form of an input, or false if there is none.
func plainCode[V any](input V) (code string, ok bool) {
	want, complete := fingerprintOf(input)
	if !complete { // it has a function, a channel or a cycle
		return "", false
	}
	form := plain(reflect.ValueOf(&input).Elem())
	var again V
	if assign(reflect.ValueOf(&again).Elem(), form) != nil {
		return "", false
	}
	got, _ := fingerprintOf(again) // it differs if an interface holds a declared type
	code = expression(form)
	return code, got == want && !strings.Contains(code, notFinite)
}

// isBuiltIn reports whether the verb %#v prints a type without naming a package or an address.
func isBuiltIn(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Slice, reflect.Array:
		return t.Name() == "" && isBuiltIn(t.Elem())
	case reflect.Map:
		return t.Name() == "" && isBuiltIn(t.Key()) && isBuiltIn(t.Elem())
	case reflect.Struct, reflect.Pointer, reflect.Interface, reflect.Func, reflect.Chan, reflect.UnsafePointer:
		return false
	}
	return t.PkgPath() == ""
}

// writable lifts the protection of an addressable value that was reached through a private field.
func writable(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
}

// addressable returns a copy of a value whose private fields writable accepts.
func addressable(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}

var nillable = []reflect.Kind{reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Map, reflect.Func, reflect.Chan, reflect.UnsafePointer}

func plain(v reflect.Value) any {
	switch kind := v.Kind(); {
	case isBuiltIn(v.Type()):
		return v.Interface()
	case slices.Contains(nillable, kind) && v.IsNil():
		return nil
	case kind == reflect.Pointer, kind == reflect.Interface:
		return plain(v.Elem())
	case kind == reflect.Struct:
		v, fields := addressable(v), map[string]any{}
		for field, value := range v.Fields() {
			if !value.IsZero() {
				fields[field.Name] = plain(writable(value))
			}
		}
		return fields
	case kind == reflect.Slice, kind == reflect.Array:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = plain(v.Index(i))
		}
		return items
	case kind == reflect.Map:
		pairs := []any{}
		for key, value := range v.Seq2() {
			pairs = append(pairs, []any{plain(key), plain(value)})
		}
		slices.SortFunc(pairs, func(a, b any) int { return strings.Compare(expression(a), expression(b)) })
		return pairs
	}
	return scalar(v)
}

// notFinite stands in an expression for a number that has no literal.
const notFinite = "\x00"

// expression returns a plain form as Go code.
func expression(form any) string {
	var parts []string
	switch form := form.(type) {
	case nil:
		return "nil"
	case []any:
		for _, item := range form {
			parts = append(parts, expression(item))
		}
		return "[]any{" + strings.Join(parts, ", ") + "}"
	case map[string]any:
		for name, value := range form { // order-free: sorted below
			parts = append(parts, fmt.Sprintf("%q: %s", name, expression(value)))
		}
		slices.Sort(parts)
		return "map[string]any{" + strings.Join(parts, ", ") + "}"
	case int, string, bool:
		return fmt.Sprintf("%#v", form)
	}

	code := fmt.Sprintf("%#v", form)
	if t := reflect.TypeOf(form); t.Name() != "" {
		code = fmt.Sprintf("%v(%v)", t, form)
	}
	hasFloats := strings.Contains(fmt.Sprintf("%T", form), "float") || strings.Contains(fmt.Sprintf("%T", form), "complex")
	if hasFloats && (strings.Contains(code, "NaN") || strings.Contains(code, "Inf")) {
		return notFinite
	}
	return code
}

// assign sets a zero value to what a plain form stands for.
func assign(to reflect.Value, form any) error {
	if form == nil {
		return nil
	}
	from := reflect.ValueOf(form)
	fields, isStruct := form.(map[string]any)
	items, isList := form.([]any)
	switch kind := to.Kind(); {
	case kind == reflect.Struct && isStruct:
		return assignFields(to, fields)
	case kind == reflect.Map && isList:
		return assignPairs(to, items)
	case kind == reflect.Slice && isList, kind == reflect.Array && isList && len(items) == to.Len():
		if kind == reflect.Slice {
			to.Set(reflect.MakeSlice(to.Type(), len(items), len(items)))
		}
		for i, item := range items {
			if err := assign(to.Index(i), item); err != nil {
				return err
			}
		}
	case from.Type().AssignableTo(to.Type()):
		to.Set(from)
	case kind == reflect.Pointer:
		to.Set(reflect.New(to.Type().Elem()))
		return assign(to.Elem(), form)
	case from.CanConvert(to.Type()) && (kind == reflect.String) == (from.Kind() == reflect.String):
		to.Set(from.Convert(to.Type()))
	default:
		return fmt.Errorf("%s is no %v", expression(form), to.Type())
	}
	return nil
}

func assignFields(to reflect.Value, fields map[string]any) error {
	for name, form := range fields { // order-free: each field by itself
		field := to.FieldByName(name)
		if !field.IsValid() {
			return fmt.Errorf("%v has no field %s", to.Type(), name)
		}
		if err := assign(writable(field), form); err != nil {
			return err
		}
	}
	return nil
}

func assignPairs(to reflect.Value, pairs []any) error {
	to.Set(reflect.MakeMap(to.Type()))
	for _, item := range pairs {
		pair, _ := item.([]any)
		if len(pair) != 2 {
			return fmt.Errorf("%s is no pair of a key and a value", expression(item))
		}
		key, value := reflect.New(to.Type().Key()).Elem(), reflect.New(to.Type().Elem()).Elem()
		if err := errors.Join(assign(key, pair[0]), assign(value, pair[1])); err != nil {
			return err
		}
		to.SetMapIndex(key, value)
	}
	return nil
}
