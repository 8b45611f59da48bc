package integration

import (
	"fmt"
	"testing"
)

// TestFinishedJobsWaitOnlyForTheirCopy has a worker finish the odd jobs of a queue whose archive is full.
func TestFinishedJobsWaitOnlyForTheirCopy(t *testing.T) {
	const queue = `{"name":"JOBS","subjects":["jobs.*"],"retention":"workqueue"}`
	const archive = `{"name":"ARCHIVE","sources":[{"name":"JOBS"}],"discard":"new","max_msgs":%d}`
	for name, interlude := range map[string]func(r *rig){ // order-free: subtests
		"nothing": func(*rig) {},
		"restart": func(r *rig) {
			r.restart()
			r.open(1, `"headers":true`)
			r.send(1, "SUB answer 1\r\nSUB jobs 3\r\n")
		},
		"restore": func(r *rig) {
			data, _ := r.backup("JOBS", nil)
			r.api("STREAM.DELETE.JOBS", "")
			if answer := r.restore(queue, data); answer["error"] != nil {
				r.t.Fatal(answer["error"])
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil)
			r.open(1, `"headers":true`)
			r.send(1, "SUB answer 1\r\nSUB chunks 2\r\nSUB jobs 3\r\n")
			pass := func(seconds int) {
				r.pass(seconds)
				r.read(1) // the server may have sent a PING
			}
			stored := func(stream string) any { return r.api("STREAM.INFO."+stream, "")["state"].(map[string]any)["messages"] }
			// work creates the worker's consumer anew, acknowledges the jobs with odd numbers, and returns all that it has got.
			work := func() (got string) {
				r.api("CONSUMER.DELETE.JOBS.W", "")
				r.api("CONSUMER.CREATE.JOBS.W", `{"stream_name":"JOBS","config":{"durable_name":"W","ack_policy":"explicit"}}`)
				r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.JOBS.W", "jobs", `{"batch":10,"no_wait":true}`)
				for _, m := range r.messages(1) {
					got += string(m.payload)
					if len(m.payload) == 1 && m.payload[0]%2 == 1 {
						r.pub(1, m.reply, "answer", "+ACK")
					}
				}
				pass(1)
				return got
			}

			r.api("STREAM.CREATE.JOBS", queue)
			r.api("STREAM.CREATE.ARCHIVE", fmt.Sprintf(archive, 1))
			r.pub(1, "jobs.new", "", "first")
			pass(5)
			for i := range 6 {
				r.pub(1, "jobs.new", "", fmt.Sprint(i+1))
			}
			if got := work(); got != "123456" {
				t.Fatalf("the first consumer gets %q", got)
			}

			interlude(r)
			if got := work(); got != "246" {
				t.Errorf("the second consumer gets %q, want 246", got)
			}
			r.api("STREAM.UPDATE.ARCHIVE", fmt.Sprintf(archive, -1))
			pass(60)
			if copied, left := stored("ARCHIVE"), stored("JOBS"); copied != 7.0 || left != 3.0 {
				t.Errorf("the archive has %v jobs and the queue %v, want 7 and 3", copied, left)
			}
		})
	}
}
