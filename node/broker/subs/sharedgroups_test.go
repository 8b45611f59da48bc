package subs

import (
	"fmt"
	"testing"
)

func TestSearchForSharedGroupsVisitsOnlyCurrentMembers(t *testing.T) {
	exporter, importer, in := newTable(1), newTable(1), &inbox{}
	importer.Import(StreamImport{From: exporter, Importer: "B", Names: renaming(t, "a.*", "a.$1")})
	for _, table := range []*Table{exporter, importer} {
		in.sub(table, "plain", "a.*", "")
		in.sub(table, "stays", "a.*", "stays")
		table.Unsubscribe(in.sub(table, "leaves", "a.*", "leaves"))
	}
	exporter.subs, importer.subs = nil, nil // a walk through all subscriptions would panic

	if got := fmt.Sprint(exporter.SharedGroups("A", []*Table{importer})); got != "[{stays [A B]}]" {
		t.Errorf("the shared groups are %s", got)
	}
}
