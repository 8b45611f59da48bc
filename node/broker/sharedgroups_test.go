package broker

import (
	"strconv"
	"strings"
	"testing"

	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/step"
)

func TestLogNamesABoundedNumberOfSharedGroups(t *testing.T) {
	l := sharedGroupLog{step: &step.Context{}}
	for n := range 2 * sharedGroupsMax {
		l.log("shop", subs.SharedGroup{Name: strconv.Itoa(n), Accounts: []string{"billing", "shop"}})
	}

	var out event.Outputs
	l.step.Flush(&out)
	if len(out.Logs) != sharedGroupsMax+1 || !strings.Contains(out.Logs[sharedGroupsMax].Text, "no further") {
		t.Errorf("the log has %d lines, want %d and one about the bound", len(out.Logs), sharedGroupsMax)
	}
}
