package broker

import (
	"testing"

	"weir/spec/ident"
)

func TestOnlyTheLatestClosedLinksAreRemembered(t *testing.T) {
	var links closedLinks
	const last = ident.Conn(2*closedLinksMax + 1)
	for id := ident.Conn(1); id <= last; id++ {
		links.add(id)
	}
	if !links.has(last) || !links.has(last-closedLinksMax+1) || links.has(1) {
		t.Errorf("the newest: %v, the oldest that is promised: %v, the first: %v", links.has(last), links.has(last-closedLinksMax+1), links.has(1))
	}
}
