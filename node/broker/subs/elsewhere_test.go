package subs

import (
	"fmt"
	"testing"
)

func TestALinkLearnsOfTheAPIBeforeTheAcks(t *testing.T) {
	table := newTable(1)
	for _, api := range []string{"$JS.API.>", "$JS.hub.API.>"} {
		table.Subscribe(&Sub{Receiver: &inbox{}, Pattern: api, Home: true, Unannounced: api == "$JS.API.>"})
	}
	table.Leafs.Start()
	for i := range 10 {
		table.Leafs.Advertise(fmt.Sprintf("$JS.ACK.S%d.>", i), 1)
	}

	far := newRecorder(1, false)
	table.Leafs.Link(&far.link)
	table.Leafs.AnnounceInitial(&far.link, 1)
	if got := shownKeys(far.known); got != "[$JS.ACK.S9.>  $JS.hub.API.> ]" {
		t.Errorf("after the first part, the link knows %s", got)
	}
}
