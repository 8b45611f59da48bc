package integration

import (
	"fmt"
	"strings"
	"testing"
)

// counterRig has the counter stream T, which adds up the counters of other streams.
type counterRig struct {
	restoreRig
	via string
}

const lastTotalOnly = `"allow_msg_counter":true,"max_msgs_per_subject":1`

func (r counterRig) createOrigin() { r.stream("CREATE", "O", `"subjects":["o.*"],`+lastTotalOnly) }

// recreate deletes a stream and creates it again.
func (r counterRig) recreate(name string, create func()) {
	r.must("STREAM.DELETE."+name, "")
	create()
}

func (r counterRig) source(verb, name, origin, filter string) {
	r.stream(verb, name, fmt.Sprintf(`"sources":[{"name":%q,"filter_subject":%q%s}],%s`, origin, filter, r.via, lastTotalOnly))
}

func (r counterRig) add(amounts ...int) {
	for _, amount := range amounts {
		hdr := fmt.Sprintf("NATS/1.0\r\nNats-Incr: %d\r\n\r\n", amount)
		r.send(1, fmt.Sprintf("HPUB o.a %d %d\r\n%s\r\n", len(hdr), len(hdr), hdr))
	}
}

func (r counterRig) expectTotal(want int) {
	r.t.Helper()
	r.reconnectCopies()
	if got := r.payloads("T"); !strings.Contains(got, fmt.Sprintf(`{"val":"%d"}`, want)) {
		r.t.Fatalf("the total is %s, want %d", got, want)
	}
}

// In each case the origin has counted 100 before the story begins.
func TestCounterCountsEachAdditionOfItsOriginsOnce(t *testing.T) {
	direct := func(r counterRig) { r.source("CREATE", "T", "O", "o.*") }
	mirror := func(r counterRig) { r.stream("CREATE", "M", `"mirror":{"name":"O"}`) }
	middle := func(r counterRig) { r.source("CREATE", "M", "O", "o.*") }
	relay := func(r counterRig) { r.stream("CREATE", "M", `"sources":[{"name":"O"}]`) }
	through := func(create func(counterRig)) func(counterRig) {
		return func(r counterRig) {
			create(r)
			r.source("CREATE", "T", "M", "o.*")
		}
	}

	for kind, via := range originKinds {
		for _, c := range []struct {
			name         string
			setUp, story func(r counterRig)
		}{
			{"created anew, again and again", direct, func(r counterRig) {
				for i := range 10 {
					r.recreate("O", r.createOrigin)
					r.add(1, 2)
					r.expectTotal(103 + 3*i)
				}
			}},
			{"restored", direct, func(r counterRig) {
				r.takeOut("O")()
				r.add(1)
				r.expectTotal(101)
			}},
			{"created anew, and then restored", direct, func(r counterRig) {
				restore := r.takeOut("O")
				r.createOrigin()
				r.add(10)
				r.expectTotal(110)
				r.recreate("O", restore)
				r.add(1)
				r.expectTotal(111)
			}},
			{"created anew before the counter is restored and its filter changes", direct, func(r counterRig) {
				r.recreate("O", r.createOrigin)
				r.add(10)
				r.expectTotal(110)
				r.takeOut("T")()
				r.add(1)
				r.expectTotal(111)
				r.source("UPDATE", "T", "O", "o.a")
				r.add(1)
				r.expectTotal(112)
			}},
			{"a mirror that is made again", through(mirror), func(r counterRig) {
				r.recreate("M", func() { mirror(r) })
				r.add(1)
				r.expectTotal(101)
			}},
			{"a mirror whose origin is created anew", through(mirror), func(r counterRig) {
				r.recreate("O", r.createOrigin)
				r.recreate("M", func() { mirror(r) })
				r.add(10)
				r.expectTotal(110)
			}},
			{"an ordinary stream that copies the totals again", through(relay), func(r counterRig) {
				for i := range 2 {
					r.recreate("M", func() { relay(r) })
					r.add(1)
					r.expectTotal(101 + i)
				}
			}},
			{"a counter that adds up its own sources again", through(middle), func(r counterRig) {
				r.recreate("M", func() { middle(r) })
				r.add(1)
				r.expectTotal(101)
			}},
		} {
			t.Run(kind+" "+c.name, func(t *testing.T) {
				r := counterRig{newRestoreRig(t), via}
				r.createOrigin()
				c.setUp(r)
				r.add(40, 60)
				r.expectTotal(100)
				c.story(r)
			})
		}
	}
}
