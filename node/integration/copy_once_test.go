package integration

import (
	"fmt"
	"strings"
	"testing"
)

// reconnectCopies restarts the server, and waits for the copies before and after.
func (r restoreRig) reconnectCopies() {
	r.idle()
	r.idle()
	r.restart()
	r.connect()
	r.idle()
}

func TestRunningCopiesOfARestoredOriginHaveEachMessageOnce(t *testing.T) {
	for kind, via := range originKinds {
		for _, retention := range []string{"limits", "interest"} {
			for _, c := range []struct{ name, beforeBackup, afterBackup, source, mirror string }{
				{"current backup", "", "", "a b x y", "a b x y"},
				{"older backup", "", "c", "a b c x y", "a b c"},
				{"last message deleted", `STREAM.MSG.DELETE.O {"seq":2}`, "", "a b x y", "a b x y"},
				{"first message deleted", `STREAM.MSG.DELETE.O {"seq":1}`, "c", "a b c x y", "a b c"},
				{"empty mirror", `STREAM.PURGE.M {}`, "", "a b x y", "x y"},
			} {
				t.Run(kind+" "+retention+" "+c.name, func(t *testing.T) {
					r := newRestoreRig(t)
					r.stream("CREATE", "O", `"subjects":["o"],"retention":"`+retention+`"`)
					r.stream("CREATE", "S", `"sources":[{"name":"O"`+via+`}]`)
					r.stream("CREATE", "M", `"mirror":{"name":"O"`+via+`}`)
					r.idle()
					r.publish("o", "a", "b")
					r.idle()
					if api, body, ok := strings.Cut(c.beforeBackup, " "); ok {
						r.api(api, body) // an interest stream has removed the message by itself
					}

					config := r.config("O")
					data, _ := r.backup("O", nil)
					r.publish("o", strings.Fields(c.afterBackup)...)
					r.idle()
					r.must("STREAM.DELETE.O", "")
					r.mustRestore(config, data)

					for _, payload := range []string{"x", "y"} {
						r.publish("o", payload)
						r.reconnectCopies()
					}
					r.expectPayloads("S", c.source)
					r.expectPayloads("M", c.mirror)
				})
			}
		}
	}
}

// An application creates the missing stream before the operator restores it.
func TestSourceRecognizesItsOriginAfterAnotherStreamHadTheName(t *testing.T) {
	for _, via := range originKinds {
		r := newRestoreRig(t)
		r.stream("CREATE", "O", `"subjects":["o"]`)
		r.stream("CREATE", "S", `"sources":[{"name":"O"`+via+`}]`)
		r.publish("o", "a", "b")
		r.idle()
		restore := r.takeOut("O")

		r.stream("CREATE", "O", `"subjects":["o"]`)
		r.publish("o", "x")
		r.reconnectCopies()
		r.takeOut("S")()
		r.idle()

		r.must("STREAM.DELETE.O", "")
		restore()
		r.publish("o", "c")
		r.reconnectCopies()
		r.expectPayloads("S", "a b x c")
	}
}

func TestUpdatesAndRestartsOfSourcesDoubleNoJob(t *testing.T) {
	for name, sources := range map[string]func(round int) []string{
		"one of two changes":    func(round int) []string { return []string{renaming(round), `"filter_subject":"o.b"`} },
		"second comes and goes": func(round int) []string { return []string{renaming(0), `"filter_subject":"o.b"`}[:1+round%2] },
		"back and forth":        func(round int) []string { return []string{renaming(round % 2)} },
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", restarts), func(t *testing.T) {
				eachOriginKind(t, func(r *copyRig, via string) {
					config := func(round int) string {
						return `"sources":[{"name":"O",` + strings.Join(sources(round), via+`},{"name":"O",`) + via + `}]`
					}
					r.create("O", `"subjects":["o.*"],"retention":"workqueue"`)
					r.create("T", config(0))
					r.wait()

					for round := 1; round <= 4; round++ {
						update := `{"name":"T",` + config(round) + `}`
						r.send(r.conn, fmt.Sprintf("PUB o.a 2\r\na%d\r\nPUB o.a 2\r\nA%[1]d\r\nPUB $JS.API.STREAM.UPDATE.T in %d\r\n%s\r\n", round, len(update), update))
						if restarts {
							r.reboot()
						}
						r.wait()
					}
					r.holds("T", "a1 A1 a2 A2 a3 A3 a4 A4")
					r.holds("O", "")
				})
			})
		}
	}
}

func renaming(version int) string {
	return fmt.Sprintf(`"subject_transforms":[{"src":"o.a","dest":"v%d"}]`, version)
}

func TestUpdatedSourceWithAConsumerOfTheUserDoublesNoJob(t *testing.T) {
	eachOriginKind(t, func(r *copyRig, via string) {
		config := func(version int) string {
			return `"sources":[{"name":"O","consumer":{"name":"C","deliver_subject":"d"},` + renaming(version) + via + `}]`
		}
		r.create("O", `"subjects":["o.*"],"retention":"workqueue"`)
		r.must(usersConsumer("o.a"))
		r.create("T", config(0))
		r.wait()
		r.publish("a1 b1 a2")
		r.update("T", config(1))
		r.wait()
		r.holds("T", "a1 a2")

		r.must("CONSUMER.DELETE.O.C", "")
		r.update("T", config(2))
		r.must(usersConsumer("o.*"))
		r.wait()
		r.holds("T", "a1 a2 b1")
		r.holds("O", "")
	})
}

func TestAStreamThatLimitsMaxAckPendingCanBeCopied(t *testing.T) {
	eachOriginKind(t, func(r *copyRig, via string) {
		r.create("O", `"subjects":["o.*"],"consumer_limits":{"max_ack_pending":1}`)
		r.create("T", `"sources":[{"name":"O"`+via+`}]`)
		r.publish("a1 a2")
		r.wait()
		r.holds("T", "a1 a2")
	})
}
