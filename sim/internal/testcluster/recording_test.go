package testcluster

import (
	"fmt"
	"testing"
	"time"
)

func TestAVeryLongAckWaitDoesNotHideAShorterOne(t *testing.T) {
	var r Recording
	for _, wait := range []time.Duration{30 * time.Second, time.Hour} {
		r.learnFromAnswer(fmt.Appendf(nil, `{"config": {"ack_policy": "explicit", "ack_wait": %d}}`, wait))
	}
	if r.AckWait != time.Hour || r.Expiry != 30*time.Second {
		t.Errorf("the ack wait is %v and the expiry %v, want 1h and 30s", r.AckWait, r.Expiry)
	}
}
