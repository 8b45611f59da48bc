package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// createInterestCopy creates the interest stream S, which copies O as a mirror or through a source.
func (r restoreRig) createInterestCopy(form, via string) {
	r.stream("CREATE", "S", `"retention":"interest",`+fmt.Sprintf(form, `{"name":"O"`+via+`}`))
}

func eachInterestCopy(t *testing.T, retention string, test func(r restoreRig)) {
	for kind, via := range originKinds {
		for name, form := range map[string]string{"source": `"sources":[%s]`, "mirror": `"mirror":%s`} {
			t.Run(retention+" "+kind+" "+name, func(t *testing.T) {
				r := newRestoreRig(t)
				r.stream("CREATE", "O", fmt.Sprintf(`"subjects":["o.*"],"retention":%q`, retention))
				r.publish("o.a", "a")
				r.publish("o.b", "b")
				r.createInterestCopy(form, via)
				test(r)
			})
		}
	}
}

func TestNewInterestCopyLeavesTimeToCreateConsumers(t *testing.T) {
	eachInterestCopy(t, "limits", func(r restoreRig) {
		r.sleep(int64(900 * time.Millisecond))
		r.consumer("c", "")
		r.idle()
		r.expectPayloads("S", "a b")
	})
}

func TestJobsWaitForTheConsumersOfAnInterestCopy(t *testing.T) {
	eachInterestCopy(t, "workqueue", func(r restoreRig) {
		reported := func() bool { return strings.Contains(fmt.Sprint(r.must("STREAM.INFO.S", "")), "has no consumer") }
		wait := func() {
			r.t.Helper()
			r.idle()
			r.idle()
			r.expectPayloads("O", "a b")
			if !reported() {
				r.t.Fatal("the info does not say why the jobs wait")
			}
		}
		createConsumers := func() {
			r.t.Helper()
			r.consumer("c", `,"filter_subject":"o.a"`)
			r.sleep(int64(900 * time.Millisecond))
			r.consumer("d", `,"filter_subject":"o.b"`)
			r.sleep(int64(200 * time.Millisecond))
			r.expectPayloads("S", "a b")
			r.idle()
			r.expectPayloads("O", "")
			if reported() {
				r.t.Fatal("the error outlasts the wait")
			}
		}
		wait()
		createConsumers()

		r.must("CONSUMER.DELETE.S.c", "")
		r.must("CONSUMER.DELETE.S.d", "")
		r.publish("o.a", "a")
		r.publish("o.b", "b")
		wait()
		createConsumers()
	})
}

func TestUnreadInterestCopyHoldsBackNoOtherOrigin(t *testing.T) {
	for _, retention := range []string{"limits", "interest"} {
		eachInterestCopy(t, retention, func(r restoreRig) {
			r.idle()
			r.publish("o.a", "unread")
			r.idle()
			r.consumer("c", "")
			r.publish("o.a", "live")
			r.sleep(int64(100 * time.Millisecond))
			r.expectPayloads("S", "live")
		})
	}
}
