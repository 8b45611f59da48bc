package deadline

import "testing"

func TestAfterSaturates(t *testing.T) {
	for _, c := range [][3]int64{{5, 0, 5}, {5, 2, 7}, {-5, Never, Never - 5}, {5, Never - 4, Never}} {
		if got := After(c[0], c[1]); got != c[2] {
			t.Errorf("After(%d, %d) = %d, want %d", c[0], c[1], got, c[2])
		}
	}
}

func TestEarliestIgnoresZero(t *testing.T) {
	for _, c := range [][3]int64{{0, 0, 0}, {0, 3, 3}, {3, 0, 3}, {2, 3, 2}, {3, 2, 2}} {
		if got := Earliest(c[0], c[1]); got != c[2] {
			t.Errorf("Earliest(%d, %d) = %d, want %d", c[0], c[1], got, c[2])
		}
	}
}
