package modelcheck

import (
	"reflect"
	"slices"

	"weir/spec/assert"
	"weir/spec/splitmix"
)

// ignoredFields are left out of fingerprints. Every other field counts, so state that is added to a replica is covered without a change here.
var ignoredFields = []string{
	"randomizedElectionTimeout", "electionTimeout", // drawn by Raft, but timeouts are events of the search
	"Inflights",        // flow control, whose limits no scope reaches
	"spare", "buffers", // recycled memory
	"sizeCache", // of protobuf messages
}

// fingerprinter hashes everything that a value refers to, including unexported fields but not the variables of closures.
type fingerprinter struct {
	fields map[reflect.Type][]int // those that count, by struct type
	open   []reflect.Value        // the pointers that lead to the current value
}

// mix adds a word to a hash.
func mix(h, word uint64) uint64 { return splitmix.Mix((h ^ word) + splitmix.Gamma) }

func mixBytes(h uint64, data []byte) uint64 {
	h = mix(h, uint64(len(data)))
	for _, b := range data {
		h = mix(h, uint64(b))
	}
	return h
}

func (f *fingerprinter) add(h uint64, v reflect.Value) uint64 {
	switch kind := v.Kind(); {
	case v.CanUint():
		return mix(h, v.Uint())
	case v.CanInt():
		return mix(h, uint64(v.Int()))
	case kind == reflect.Struct:
		for _, i := range f.fieldsOf(v.Type()) {
			h = f.add(h, v.Field(i))
		}
		return h
	case kind == reflect.String:
		return mixBytes(h, []byte(v.String()))
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return mixBytes(h, v.Bytes())
	case kind == reflect.Slice || kind == reflect.Array:
		h = mix(h, uint64(v.Len()))
		for i := range v.Len() {
			h = f.add(h, v.Index(i))
		}
		return h
	case kind == reflect.Map:
		sum := uint64(0)
		for entry := v.MapRange(); entry.Next(); { //det:ok a sum does not depend on the order
			sum += f.add(f.add(0, entry.Key()), entry.Value())
		}
		return mix(h, sum)
	case v.IsZero():
		return mix(h, 0)
	case kind == reflect.Bool || kind == reflect.Func:
		return mix(h, 1)
	case kind == reflect.Interface:
		return f.add(mix(h, 1), v.Elem())
	}
	assert.True(v.Kind() == reflect.Pointer, "a replica holds only kinds of values that can be hashed", uint64(v.Kind()))
	if slices.ContainsFunc(f.open, func(p reflect.Value) bool { return p.Type() == v.Type() && p.Equal(v) }) {
		return mix(h, 2)
	}
	f.open = append(f.open, v)
	h = f.add(mix(h, 1), v.Elem())
	f.open = f.open[:len(f.open)-1]
	return h
}

func (f *fingerprinter) fieldsOf(t reflect.Type) []int {
	fields, known := f.fields[t]
	if known {
		return fields
	}
	for i := range t.NumField() {
		// The tag marks the internal state of a protobuf message.
		if field := t.Field(i); !slices.Contains(ignoredFields, field.Name) && field.Tag.Get("protogen") == "" {
			fields = append(fields, i)
		}
	}
	f.fields[t] = fields
	return fields
}
