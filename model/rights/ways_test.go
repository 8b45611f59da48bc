package rights

import (
	"slices"
	"strings"
	"testing"

	"weir/model/header"
)

func rowOf(t *testing.T, name string) (Right, fates) {
	for _, row := range fields {
		if slices.Contains(row.names, name) {
			return row.right, row.fates
		}
	}
	t.Fatalf("table.go lacks %s", name)
	return None, fates{}
}

func TestNoWayKeepsAFieldThatAffectsOtherMessages(t *testing.T) {
	for _, f := range streamFields {
		_, row := rowOf(t, f.trigger)
		for way := range wayCount {
			confinedByTheStream := f.trigger == header.Rollup && way == Republish
			if row[way] == keep && !confinedByTheStream {
				t.Errorf("%s gets past the sender's permissions on way %v", f.trigger, way)
			}
		}
		for _, e := range f.effects {
			if right, _ := rowOf(t, e.name); right != e.right {
				t.Errorf("%s needs the right %v, but its row says %v", e.name, e.right, right)
			}
		}
	}
}

// A family's prefix selects its known members too, so this also fails if their rows disagree.
func TestWaysTreatEachFieldAsItsRowSays(t *testing.T) {
	for _, row := range fields {
		for _, name := range row.names {
			hdr := header.Append(header.Append(nil, "Own", "1"), name, "v")
			for way := range wayCount {
				strips, refuses := row.fates[way] == strip, row.fates[way] == refuse
				left := way.Strip(hdr)
				if header.Has(left, name) == strips || !header.Has(left, "Own") || way.Strips([]byte(name)) != strips {
					t.Errorf("way %v leaves %q of %q", way, left, hdr)
				}
				if got := way.Refused(hdr); (string(got) == name) != refuses {
					t.Errorf("way %v refuses %q in %q", way, got, hdr)
				}
			}
		}
	}
}

func TestUnknownFieldsShareTheFateOfTheirFamily(t *testing.T) {
	for _, name := range []string{"Nats-Expected-New", "Nats-Batch-New", "Nats-Schedule-New"} {
		hdr := header.Append(nil, name, "v")
		if Republish.Strip(hdr) != nil || string(Post.Refused(hdr)) != name || FromMQTT.Refused(hdr) != nil {
			t.Errorf("%s is not treated like its family", name)
		}
	}
}

func TestAServiceImportStripsEverySpelling(t *testing.T) {
	hdr := header.Append(nil, strings.ToLower(header.RequestInfo), "{}")
	if left := ServiceImport.StripForClients(hdr); left != nil {
		t.Errorf("the service gets %q", left)
	}
}

func TestAnOrdinaryHeaderCostsNoAllocation(t *testing.T) {
	hdr := header.Append(header.Append(nil, header.MsgID, "1"), "Own", "1")
	allocations := testing.AllocsPerRun(5, func() {
		for way := range wayCount {
			if len(way.Strip(hdr)) != len(hdr) || way.Refused(hdr) != nil || way.Strips(hdr[:4]) {
				t.Errorf("way %v does not keep %q", way, hdr)
			}
		}
		if len(ServiceImport.StripForClients(hdr)) != len(hdr) || NamesInputs(hdr) {
			t.Errorf("a service import does not keep %q", hdr)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}
