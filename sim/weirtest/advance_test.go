package weirtest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
	"weir/spec/soak"
)

func TestAdvanceInRealTime(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			if servers > 1 {
				soak.Only(t, soak.Elections)
			}
			s := newScene(t, weirtest.Start(t, weirtest.Servers(servers)), servers)
			stream := s.stream(jetstream.StreamConfig{MaxAge: 2 * time.Hour})
			consumer := s.consumer(jetstream.ConsumerConfig{AckWait: 59 * time.Minute})
			s.publish(1)
			s.next(consumer, 1)
			s.Advance(time.Hour)
			s.next(consumer, 1)
			s.Advance(61 * time.Minute)
			s.publish(1)
			s.holds(stream, 1)
		})
	}
}
