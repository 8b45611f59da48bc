package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/node/admin/points"
)

func TestRestoreOfOneStreamReadsTheOtherHeadsInParallel(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		const streams, roundTrip = 64, 5 * time.Second
		for i := range streams {
			s.create(fmt.Sprint("S", i), `"storage":"memory"`)
		}
		check(s.backup(r, 0))
		s.lose("S0")

		store.intercept = func(_, name string, do func() error) error {
			if strings.HasSuffix(name, "head") {
				time.Sleep(roundTrip)
			}
			return do()
		}
		start := time.Now()
		check(s.restore(r, 0, "", "S0"))
		if roundTrips := time.Since(start) / roundTrip; roundTrips > streams/4 {
			t.Errorf("the restore takes %d round trips to the store", roundTrips)
		}
		s.expect(t, "of 63 streams")
	})
}

func TestRestoreNamesTheOutputsThatItLeavesAlone(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		pass := func(input, output string) {
			check(s.call("CONSUMER.CREATE."+input+".w", `{"stream_name":%q,"config":{"durable_name":"w","ack_policy":"explicit"}}`, input))
			s.store(output, "Weir-Once", must(s.nc.Request("$JS.API.CONSUMER.MSG.NEXT."+input+".w", []byte("1"), time.Minute)).Reply)
		}
		for _, name := range []string{"ORDERS", "INVOICES", "LEDGER"} {
			s.create(name, `"max_msgs":9`)
		}
		s.create("COPY", `"sources":[{"name":"ORDERS"}]`)
		check(s.backup(r, 0))
		s.create("$it's", `"subjects":["late"]`)
		s.store("ORDERS")
		pass("ORDERS", "INVOICES")
		pass("INVOICES", "LEDGER")
		pass("LEDGER", "late")
		check(s.backup(r, 0))

		s.lose("INVOICES")
		restore := s.restorer(r, 1, "", "INVOICES")
		restore.Flags, restore.ServerFlags = []string{"--from=my backups"}, []string{"--context=app"}
		restore.ToolFlags, restore.ToolLacksLogin = []string{"--trace"}, true
		check(restore.Run(s.ctx))
		if text := s.log.String(); strings.Count(text, "ORDERS") != 1 || strings.Contains(text, "NEW INPUT") {
			t.Errorf("a warning concerns bystanders:\n%s", text)
		}
		s.expect(t, "INVOICES: LACKS THE RESULTS that workers have written since point 1. To get them again, reset their consumers of ORDERS",
			"LEDGER: is left as it is, but REMEMBERS INPUTS of INVOICES for Weir-Once, as point 2 shows", "Add the login of NATS_CONTEXT", `
    nats --trace --context=app stream rm --force -- INVOICES
    nats --trace --context=app stream rm --force -- LEDGER
    nats --trace --context=app stream rm --force -- '$it'\''s'
    weir restore '--from=my backups' --point 1 --stream INVOICES --stream LEDGER --context=app
$it's: is not in point 1`)

		s.lose("ORDERS", "INVOICES", "LEDGER", "$it's", "COPY")
		check(s.restore(r, 2, ""))
		if text := s.log.String(); strings.Contains(text, "REMEMBERS") || strings.Contains(text, "LACKS") {
			t.Errorf("no stream was left alone:\n%s", text)
		}
		s.expect(t, "COPY: what its sources or schedules produce again is a NEW INPUT for Weir-Once")
	})
}

// No restore point shows what the workers have written since the newest one.
func TestRestoreOfTheNewestPointNamesTheResultsThatItLacks(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		work := func() {
			s.store("ORDERS")
			s.store("INVOICES", "Weir-Once", must(s.nc.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.w", []byte("1"), time.Minute)).Reply)
		}
		s.create("ORDERS", `"max_msgs":9`)
		s.create("INVOICES", `"max_msgs":9`)
		check(s.call("CONSUMER.CREATE.ORDERS.w", `{"stream_name":"ORDERS","config":{"durable_name":"w","ack_policy":"explicit"}}`))
		work()
		check(s.backup(r, 0))

		work()
		for _, selected := range [][]string{{"INVOICES"}, nil} {
			s.lose("INVOICES")
			_ = s.restore(r, 1, "", selected...) // a restore of all streams fails for ORDERS, which differs
			s.expect(t, "INVOICES: LACKS THE RESULTS that workers have written since point 1. To get them again, reset their consumers of ORDERS")
		}

		s.lose("ORDERS", "INVOICES")
		check(s.restore(r, 1, "", "INVOICES"))
		if text := s.log.String(); strings.Contains(text, "LACKS") {
			t.Errorf("there is no consumer to reset:\n%s", text)
		}
	})
}
