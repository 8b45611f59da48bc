package shrink

import (
	"reflect"
	"slices"

	"weir/sim/plan"
)

// list is a field of a plan that can be made shorter: a slice, a pointer to an optional part, or a count. Lists are found by reflection, so
// that a new side workload shrinks without a change here.
type list struct{ reflect.Value }

var (
	// mainFields are the slices of a plan that do not hold side workloads.
	mainFields = []string{"Streams", "Consumers", "Ops", "Faults"}
	// stepFields are the names under which side workloads keep their steps.
	stepFields = []string{"Steps", "Batches", "Messages", "Each", "Adds", "StepMillis", "Count", "Faults"}
)

// lists returns the lists of a plan. Shortening one does not change its position.
func lists(p *plan.Plan) []list {
	all := append(sideFields(p), list{reflect.ValueOf(&p.Ops).Elem()}, list{reflect.ValueOf(&p.Faults).Elem()})
	for _, side := range sideWorkloads(p) {
		for _, name := range stepFields {
			if steps := side.FieldByName(name); steps.IsValid() {
				all = append(all, list{steps})
			}
		}
	}
	return all
}

// sideFields returns the fields of a plan that hold side workloads, such as mirrors and queues.
func sideFields(p *plan.Plan) (fields []list) {
	for field, v := range reflect.ValueOf(p).Elem().Fields() {
		optional := v.Kind() == reflect.Slice || v.Kind() == reflect.Pointer
		if optional && field.Type.Elem().Kind() == reflect.Struct && !slices.Contains(mainFields, field.Name) {
			fields = append(fields, list{v})
		}
	}
	return fields
}

// sideWorkloads returns the structs in those fields.
func sideWorkloads(p *plan.Plan) (sides []reflect.Value) {
	for _, field := range sideFields(p) {
		for i := range field.len() {
			if field.Kind() == reflect.Pointer {
				sides = append(sides, field.Elem())
			} else {
				sides = append(sides, field.Index(i))
			}
		}
	}
	return sides
}

func (l list) len() int {
	switch {
	case l.CanInt():
		return int(l.Int())
	case l.Kind() == reflect.Slice:
		return l.Len()
	case l.IsNil():
		return 0
	}
	return 1
}

// remove removes the elements from lo up to hi.
func (l list) remove(lo, hi int) {
	switch {
	case l.CanInt():
		l.SetInt(l.Int() - int64(hi-lo))
	case l.Kind() == reflect.Slice:
		l.Set(reflect.AppendSlice(l.Slice(0, lo), l.Slice(hi, l.Len())))
	default:
		l.SetZero()
	}
}
