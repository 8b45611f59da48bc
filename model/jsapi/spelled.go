package jsapi

import (
	"encoding/json"
	"reflect"
)

// A configuration cannot write its spellings in a MarshalJSON method: a struct that embeds it would inherit the method, and lose its own
// fields. So the rare document that has a spelling is copied before it is encoded, with a wrapper in place of each consumer or source that
// has one. The structs around a wrapper are copied by reflection, because a shadowing field would change the order of their members, which
// digests cover.

// Spelled returns a value that encoding/json writes like document, but with the times of its configurations as they were declared. It finds
// them through exported fields, pointers and slices, but not through maps or interfaces, nor in an embedded ConsumerConfig or StreamSource.
func Spelled(document any) any {
	if v := reflect.ValueOf(document); hasSpelling(v) {
		return spelledCopy(v)
	}
	return document
}

// spellable is a struct that has spellings as its own fields.
type spellable interface {
	// wrapped returns a value in which the spellings shadow the times, or nil if there are none.
	wrapped() any
}

func (c *ConsumerConfig) wrapped() any {
	if !c.startSpelling.spells(c.OptStartTime) && !c.pauseSpelling.spells(c.PauseUntil) {
		return nil
	}
	return struct {
		*ConsumerConfig
		Start string `json:"opt_start_time,omitempty"`
		Pause string `json:"pause_until,omitempty"`
	}{c, c.startSpelling.of(c.OptStartTime), c.pauseSpelling.of(c.PauseUntil)}
}

func (s *StreamSource) wrapped() any {
	if !s.startSpelling.spells(s.OptStartTime) {
		return nil
	}
	return struct {
		*StreamSource
		Start spelling `json:"opt_start_time"`
	}{s, s.startSpelling}
}

// asSpellable compares the type, since a struct that only embeds a spellable has its method too.
func asSpellable(v reflect.Value) (spellable, bool) {
	if t := v.Type(); t != reflect.TypeFor[ConsumerConfig]() && t != reflect.TypeFor[StreamSource]() {
		return nil, false
	}
	if !v.CanAddr() {
		addressable := reflect.New(v.Type()).Elem()
		addressable.Set(v)
		v = addressable
	}
	return reflect.TypeAssert[spellable](v.Addr())
}

// searched reports whether values of a kind can lead to a spelling.
func searched(k reflect.Kind) bool {
	return k == reflect.Struct || k == reflect.Pointer || k == reflect.Slice
}

func hasSpelling(v reflect.Value) bool {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Slice && searched(v.Type().Elem().Kind()):
		for i := range v.Len() {
			if hasSpelling(v.Index(i)) {
				return true
			}
		}
	case v.Kind() == reflect.Struct:
		if s, ok := asSpellable(v); ok {
			return s.wrapped() != nil
		}
		for i := range v.NumField() {
			field := v.Field(i)
			if !searched(field.Kind()) || !field.CanInterface() || field.IsZero() {
				continue
			}
			// A field that is not encoded may be part of a cycle.
			if v.Type().Field(i).Tag.Get("json") != "-" && hasSpelling(field) {
				return true
			}
		}
	}
	return false
}

// spelledCopy is Spelled for a value that has a spelling.
func spelledCopy(v reflect.Value) any {
	if own, ok := reflect.TypeAssert[json.Marshaler](v); ok {
		return own
	}

	v = reflect.Indirect(v)
	if s, ok := asSpellable(v); ok {
		return s.wrapped()
	}
	if v.Kind() == reflect.Struct {
		return spelledStruct(v).Addr().Interface()
	}
	items := make([]any, v.Len())
	for i := range items {
		items[i] = Spelled(v.Index(i).Interface())
	}
	return items
}

// spelledStruct returns a struct that has the same members in JSON, in the same order.
func spelledStruct(v reflect.Value) reflect.Value {
	var fields []reflect.StructField
	var values []reflect.Value
	for field, value := range v.Fields() {
		next := reflect.StructField{Name: field.Name, Type: field.Type, Tag: field.Tag}
		inner := reflect.Indirect(value)
		switch {
		case field.Tag.Get("json") == "-", field.Anonymous && !inner.IsValid():
			continue
		case field.Anonymous && inner.Kind() == reflect.Struct:
			// StructOf can embed neither a type with methods nor an unexported name, so these are copied even without a spelling.
			value = spelledStruct(inner)
			next.Name, next.Type, next.Anonymous = "Embedded_"+field.Name, value.Type(), true
		case !field.IsExported():
			continue
		case hasSpelling(value):
			next.Type, value = reflect.TypeFor[any](), reflect.ValueOf(spelledCopy(value))
		}
		fields, values = append(fields, next), append(values, value)
	}

	copied := reflect.New(reflect.StructOf(fields)).Elem()
	for i, value := range values {
		copied.Field(i).Set(value)
	}
	return copied
}
