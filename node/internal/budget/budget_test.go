package budget

import "testing"

func TestFit(t *testing.T) {
	const ample = 64 << 20
	for _, c := range []struct {
		limit Budget
		share Share
		want  int
	}{
		{0, 256, ample},
		{4 << 30, 256, ample},
		{2 << 30, 256, 8 << 20},
		{2 << 30, 8, ample},
		{1, 8, 4 << 20},
	} {
		if got := c.limit.Fit(c.share, ample); got != c.want {
			t.Errorf("1/%d of a limit of %d is %d, want %d", c.share, c.limit, got, c.want)
		}
	}
}
