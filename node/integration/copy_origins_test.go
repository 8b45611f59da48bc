package integration

import (
	"strings"
	"testing"
	"time"
)

func TestMirrorGoesOnInAnOriginThatIsRestoredWithTheClockBehind(t *testing.T) {
	for _, via := range originKinds {
		r := newRestoreRig(t)
		r.stream("CREATE", "O", `"subjects":["o"]`)
		r.stream("CREATE", "M", `"mirror":{"name":"O"`+via+`}`)
		r.now.Wall += int64(time.Hour)
		r.publish("o", "a", "b")
		r.idle()

		restore := r.takeOut("O")
		r.now.Wall -= int64(time.Hour)
		r.idle()
		restore()
		r.takeOut("O")()
		r.publish("o", "c")
		r.reconnectCopies()
		r.expectPayloads("M", "a b c")
	}
}

func TestRestoredSourceCopiesANewOriginWhoseMessagesAreAllOlder(t *testing.T) {
	for _, via := range originKinds {
		r := newRestoreRig(t)
		r.stream("CREATE", "O", `"subjects":["o"]`)
		r.publish("o", "x")
		restoreOther := r.takeOut("O")
		r.idle()

		r.stream("CREATE", "O", `"subjects":["o"]`)
		r.stream("CREATE", "S", `"sources":[{"name":"O"`+via+`}]`)
		r.publish("o", "a", "b")
		r.idle()
		restoreCopy := r.takeOut("S")

		r.must("STREAM.DELETE.O", "")
		restoreOther()
		restoreCopy()
		r.reconnectCopies()
		r.expectPayloads("S", "a b x")
	}
}

func TestRestoredMirrorNoticesANewOriginOutsideItsFilter(t *testing.T) {
	for _, via := range originKinds {
		r := newRestoreRig(t)
		r.stream("CREATE", "O", `"subjects":["o","p"]`)
		r.stream("CREATE", "M", `"mirror":{"name":"O","filter_subject":"o"`+via+`}`)
		r.publish("o", "a")
		r.idle()
		restore := r.takeOut("M")

		r.must("STREAM.DELETE.O", "")
		r.stream("CREATE", "O", `"subjects":["o","p"]`)
		r.publish("p", "x")
		r.publish("o", "y")
		restore()
		r.reconnectCopies()
		r.expectPayloads("M", "a")

		r.must("STREAM.PURGE.M", "")
		r.idle()
		r.expectPayloads("M", "y")
	}
}

func TestJobsOfAnEndedSourceLeaveTheQueue(t *testing.T) {
	for name, after := range map[string]string{"removed": `"subjects":["t"]`, "narrowed": `"sources":[{"name":"O","filter_subject":"o.b"VIA}]`} {
		t.Run(name, func(t *testing.T) {
			eachOriginKind(t, func(r *copyRig, via string) {
				r.create("O", `"subjects":["o.*"],"retention":"workqueue"`)
				r.create("T", `"sources":[{"name":"O"`+via+`}]`)
				r.wait()
				r.publish("a1 b1 a2")
				r.update("T", strings.ReplaceAll(after, "VIA", via))
				r.reboot()
				r.publish("a3")
				r.wait()

				r.holds("T", "a1 b1 a2")
				r.holds("O", "a3")
				r.hasConsumers("O", strings.Count(after, "VIA"))
			})
		})
	}
}

func TestReleaseRemovesOnlyWhatItsRequestMayConsume(t *testing.T) {
	r := newCopyRig(t)
	r.create("O", `"subjects":["o.*"],"retention":"workqueue"`)
	r.create("T", `"sources":[{"name":"O","filter_subject":"o.c"}]`)
	r.publish("a1 b1 a2 c1")
	r.wait()
	identity := r.sourceField("T", 1)[5]

	const span = "1 2 0 9000000000000000000"
	for _, c := range []struct{ identity, span, filters, left string }{
		{"another0", span, `"filter_subject":"o.a"`, "a1 b1 a2"},
		{identity, "1 two", `"filter_subject":"o.a"`, "a1 b1 a2"},
		{identity, span, `"filter_subject":"o.b"`, "a1 b1 a2"},
		{identity, span, `"filter_subject":"o.a","filter_subjects":["o.b"]`, "a1 b1 a2"},
		{identity, span, `"filter_subject":"o.a"`, "b1 a2"},
	} {
		hdr := "NATS/1.0\r\nNats-Stream-Identity: " + c.identity + "\r\nWeir-Release: " + c.span + "\r\n\r\n"
		all := hdr + `{"stream_name":"O","config":{"name":"C","direct":true,` + c.filters + `}}`
		r.send(r.conn, "HPUB $JS.API.CONSUMER.CREATE.O.C.o.a in "+itoa(len(hdr))+" "+itoa(len(all))+"\r\n"+all+"\r\n")
		r.wait()
		r.holds("O", c.left)
	}
}

// A source that is disconnected while a mirror starts over, is backed up and is restored sees the same as this one: the backup of a mirror
// that it has never followed, and that has messages in the gaps of the one that it knows.
func TestSourceCopiesTheBackupOfAnotherMirrorFromTheStart(t *testing.T) {
	for kind, via := range originKinds {
		for _, c := range []struct{ name, restored, want string }{
			{"nothing restored before", "", "a c d e a b c d e"},
			{"mirror restored before", "M", "a c d e a b c d e"},
			// After a disaster, a source must not double all that it has because its mirror was made again.
			{"source restored too", "S", "a c d e"},
		} {
			t.Run(kind+" "+c.name, func(t *testing.T) {
				r := newRestoreRig(t)
				r.stream("CREATE", "O", `"subjects":["o"]`)
				r.stream("CREATE", "M", `"mirror":{"name":"O"}`)
				r.publish("o", "a", "b", "c")
				r.idle()
				r.must("STREAM.MSG.DELETE.M", `{"seq":2}`)
				restoreFirst := r.takeOut("M")

				r.stream("CREATE", "M", `"mirror":{"name":"O"}`)
				r.publish("o", "d")
				r.idle()
				restoreSecond := r.takeOut("M")

				restoreFirst()
				r.stream("CREATE", "S", `"sources":[{"name":"M"`+via+`}]`)
				r.reconnectCopies()
				r.expectPayloads("S", "a c d")
				if c.restored == "M" {
					r.takeOut("M")()
				}
				r.publish("o", "e")
				r.reconnectCopies()

				restoreSource := func() {}
				if c.restored == "S" {
					restoreSource = r.takeOut("S")
				}
				r.must("STREAM.DELETE.M", "")
				restoreSecond()
				restoreSource()
				r.reconnectCopies()
				r.expectPayloads("S", c.want)
			})
		}
	}
}
