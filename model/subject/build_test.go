package subject

import (
	"math/rand"
	"slices"
	"strings"
	"testing"
)

func TestBuiltTreeEqualsASortedList(t *testing.T) {
	// Zero bytes look like the end of a text to the sort, and long tokens fill a page before it has pageMax subjects.
	tokens := []string{"a", "a\x00", "a\x00\x00\x00\x00\x00", "\x00", "\xff", "b", "orders", "orders-eu", "0", "17", strings.Repeat("long", 300)}
	for _, size := range []int{0, 1, pageMax, pageMax + 1, 5000} {
		r := rand.New(rand.NewSource(int64(size)))
		naive := naiveTree{values: map[string]uint32{}}
		var subjects []string
		var values []uint32
		for len(subjects) < size {
			s := randomSubject(r, tokens) + "." + tokens[r.Intn(len(tokens))]
			if _, taken := naive.values[s]; !taken {
				naive.put(s, uint32(len(subjects)))
				values, subjects = append(values, uint32(len(subjects))), append(subjects, s)
			}
		}
		text := func(value uint32) string { return subjects[value] }

		tree, ok := BuildTree(values, text)
		if !ok || tree.Len() != size {
			t.Fatalf("%d subjects make a tree of %d, ok: %t", size, tree.Len(), ok)
		}
		verify(t, &tree)
		checkQuery(t, &tree, &naive, ">", "")

		for i, s := range subjects {
			if i%2 == 0 {
				tree.Put([]byte(s+".new"), 7)
				naive.put(s+".new", 7)
			} else if tree.Delete([]byte(s)) != naive.delete(s) {
				t.Fatalf("%q is not found among %d subjects", s, size)
			}
		}
		verify(t, &tree)
		checkQuery(t, &tree, &naive, ">", "")

		if size > 0 {
			subjects = append(subjects, subjects[size/2])
			if _, ok := BuildTree(append(slices.Clone(values), uint32(size)), text); ok {
				t.Errorf("a repeated subject among %d is accepted", size)
			}
		}
	}
}
