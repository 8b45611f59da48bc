package mqtt_test

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"weir/transport/mqttwire"
)

func TestADeathHasTheTimeOfItsDelivery(t *testing.T) {
	const topic, timestampTag = "spBv1.0/plant/NDEATH/press", 0x08
	c := newCluster(t, 1, unchanged)
	host := connected(c.servers[0], "host", mqttwire.V311, "spBv1.0/#", 0)
	edge := connected(c.servers[0], "edge", mqttwire.V311, "", 0)

	stamped := binary.AppendUvarint([]byte{timestampTag}, uint64(time.Unix(0, c.now.Wall).UnixMilli()))
	edge.send(mqttwire.Packet{Type: mqttwire.PUBLISH, Topic: []byte(topic), Payload: []byte{timestampTag, 1}})
	c.wait(time.Second)
	if want := []string{fmt.Sprintf("PUBLISH %s %q", topic, stamped)}; !slices.Equal(host.got, want) {
		t.Errorf("got %q, want %q", host.got, want)
	}
}
