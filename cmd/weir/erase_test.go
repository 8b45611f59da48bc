//go:build unix

package main

import (
	"regexp"
	"strings"
	"testing"
)

// TestEraseCommand leaves the rewriting of files, which takes ten seconds, to node/integration.
func TestEraseCommand(t *testing.T) {
	s := startServer(t, t.TempDir())
	nc := s.connect()
	must(nc.Request("$JS.API.STREAM.CREATE.MEMORY", []byte(`{"name":"MEMORY","storage":"memory"}`), patience))(t)
	must(nc.Request("$JS.API.STREAM.CREATE.SEALED", []byte(`{"name":"SEALED"}`), patience))(t)
	must(nc.Request("$JS.API.STREAM.UPDATE.SEALED", []byte(`{"name":"SEALED","sealed":true}`), patience))(t)

	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{args: "MEMORY", want: `^Erased the removed messages of MEMORY on every replica.\n$`},
		{args: "SEALED --timeout 1ns", code: 1, want: `not complete after 1ns, because .* is rewriting its files; the servers go on`},
		{args: "MISSING", code: 1, want: `has no stream MISSING`},
		{args: "a.b", code: 1, want: `not the name of a stream`},
	} {
		out, code := command(t, strings.Fields("erase "+c.args+" -s "+s.url)...)
		if code != c.code || !regexp.MustCompile(c.want).MatchString(out) {
			t.Errorf("weir erase %s: exit code %d, %q; want %d and %s", c.args, code, out, c.code, c.want)
		}
	}
}
