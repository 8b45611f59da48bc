package source

import (
	"fmt"
	"testing"
)

func TestConfirmationLeavesLaterDepartures(t *testing.T) {
	var d Departures
	for version := range uint64(departuresMax + 2) {
		d.Add([]Link{{API: "hub", Stream: "O", Source: fmt.Sprint(version)}}, nil, version)
	}
	d.Confirm("leaf", "O", departuresMax)
	if len(d) != departuresMax || d[0].Version != 2 {
		t.Fatalf("%d departures from version %d on", len(d), d[0].Version)
	}

	d.Confirm("hub", "O", departuresMax)
	if len(d) != 1 || d[0].Version != departuresMax+1 {
		t.Errorf("left: %v", d)
	}
}
