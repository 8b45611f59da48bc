package points

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"weir/model/archive"
	"weir/node/admin/blob"
)

// Between the two points of the recording, one message was deleted and one published.
func TestARecordedBackupOfVersion1IsRead(t *testing.T) {
	r, err := Open(t.Context(), blob.Dir("testdata/version1"), nil)
	check(err)

	for number, want := range map[uint64][]string{
		1: {"billing awaits 1", "1 orders.new order 1", "2 orders.new order 2", "3 orders.new order 3"},
		2: {"billing awaits 1", "1 orders.new order 1", "3 orders.new order 3", "4 orders.new order 4"},
	} {
		point, err := r.Point(t.Context(), number)
		check(err)
		head, err := r.Head(t.Context(), point.Stream("ORDERS"))
		check(err)

		var got []string
		for _, c := range head.Consumers {
			got = append(got, fmt.Sprintf("%s awaits %d", c.Name, len(c.Progress.Pending)))
		}
		check(r.Messages(t.Context(), point.Stream("ORDERS"), func(m *archive.Message) error {
			got = append(got, fmt.Sprintf("%d %s %s", m.Seq, m.Subject, m.Payload))
			return nil
		}))
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("point %d (-want +got):\n%s", number, diff)
		}
	}
}
