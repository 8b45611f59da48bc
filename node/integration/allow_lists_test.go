package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
)

func TestAnAllowListRefusesUnlistedStreamsOnlyOnceTheUpgradeIsFinalized(t *testing.T) {
	for _, read := range storedReads() {
		if read.overhears {
			continue
		}
		r := newReading(t, allowing("rpc.billing"), "S", "s", `"s.>"`)
		read.run(r, "s.>")
		r.finishSearches()
		if got, refused := r.received(); len(got) > 0 || !refused {
			t.Errorf("%s: the user receives %v, refused: %t", read.name, got, refused)
		}

		var lines []string
		held := &reading{stream: "S", root: "s", subjects: r.subjects}
		held.rig = newRig(t, func(config *engine.Config) {
			holdAtOldest(config)
			config.Auth = usersWith(t, allowing("rpc.billing"))
		}).withClient()
		held.logged = func(line event.LogLine) { lines = append(lines, line.Text) }
		held.mustAPI("STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"allow_direct":true}`)
		held.fill()
		held.open(clerkConn, `"headers":true,"user":"clerk","pass":"p"`)
		held.send(clerkConn, clerkSubscriptions)
		read.run(held, "s.>")
		held.finishSearches()
		warns := func(line string) bool {
			return strings.Contains(line, `User "clerk"`) && strings.Contains(line, "before the upgrade is finalized")
		}
		if got, refused := held.received(); len(got) == 0 || refused || !slices.ContainsFunc(lines, warns) {
			t.Errorf("%s, before the upgrade is finalized: the user receives %v, refused: %t, and the log has %q", read.name, got, refused, lines)
		}
	}
}

func TestAStreamCapturesInboxesOnlyForAUserWhoMaySubscribeToThem(t *testing.T) {
	denying := auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"payroll.>"}}}
	for _, c := range []struct {
		permissions auth.PermissionsConfig
		// old is the subject that an administrator has given the stream, or "".
		old, pattern      string
		refused, captures bool
	}{
		{permissions: allowing(), pattern: "_INBOX.>", refused: true},
		{permissions: allowing("rpc"), pattern: ">", refused: true},
		{permissions: allowing(), pattern: "_R_.>", refused: true},
		{permissions: denying, pattern: "_INBOX.>", refused: true},
		{permissions: denying, pattern: "*.*.*"},
		{permissions: allowing(), pattern: "_INBOX.clerk.kept"},
		{permissions: allowing("_INBOX.>"), pattern: "_INBOX.other.>", captures: true},
		{permissions: allowing(), old: "news", pattern: "_INBOX.other.>", refused: true},
		{permissions: allowing(), old: "*.*.*", pattern: "_INBOX.other.*", refused: true},
		{permissions: allowing(), old: "_INBOX.other.>", pattern: "_INBOX.other.>", captures: true},
	} {
		r := &reading{rig: newRig(t, func(config *engine.Config) { config.Auth = usersWith(t, c.permissions) }).withClient()}
		const config = `{"name":"TAP","subjects":[%q],"no_ack":true}`
		call := "STREAM.CREATE.TAP"
		if c.old != "" {
			r.mustAPI(call, fmt.Sprintf(config, c.old))
			call = "STREAM.UPDATE.TAP"
		}
		r.open(clerkConn, `"headers":true,"user":"clerk","pass":"p"`)
		r.send(clerkConn, "SUB _INBOX.clerk.answer a\r\n")
		r.ask(call, config, c.pattern)
		r.finishSearches()
		answer := r.read(clerkConn)
		if strings.Contains(answer, "would capture inboxes") != c.refused || strings.Contains(answer, `"error"`) != c.refused {
			t.Errorf("%+v: the answer is %s", c, answer)
		}
		if c.refused {
			continue
		}

		r.pub(1, "_INBOX.other.1", "", "secret")
		r.finishSearches()
		if info := r.mustAPI("STREAM.INFO.TAP", ""); strings.Contains(info, `"messages":0`) == c.captures {
			t.Errorf("%+v: the stream is %s", c, info)
		}
	}
}
