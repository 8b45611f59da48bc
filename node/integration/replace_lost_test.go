package integration

import (
	"testing"

	"weir/model/meta"
)

func TestLostStreamReturnsWithItsVolumeUnlessItWasDeleted(t *testing.T) {
	const restore, info = "$JS.API.STREAM.RESTORE.S", "$JS.API.STREAM.INFO.S"
	const replacement = `{"config":{"name":"S"},"weir_replace_lost":true}`
	for _, step := range []struct{ name, subject, body, answer, meanwhile, finally string }{
		{
			name: "no placement", subject: restore, body: `{"config":{"name":"S","num_replicas":5},"weir_replace_lost":true}`,
			answer: "no suitable peers", meanwhile: "only replica was lost", finally: `"messages":1`,
		},
		{name: "no upload", subject: restore, body: replacement, answer: `"deliver_subject":"$JS`, meanwhile: "not found", finally: `"messages":1`},
		{name: "deletion", subject: "$JS.API.STREAM.DELETE.S", answer: `"success":true`, meanwhile: "not found", finally: "not found"},
	} {
		t.Run(step.name, func(t *testing.T) {
			c := newCluster(t, 3)
			c.create("S", 1)
			c.expect(0, "S", "x", `"seq":1`)
			c.expect(0, restore, replacement, "does not confirm that it is lost")
			holder := c.holders(meta.FirstGroup)[0]
			asked := (holder + 1) % 3
			heir := c.wipe(holder, unchanged)
			c.run(200)

			c.expect(asked, step.subject, step.body, step.answer)
			c.run(200)
			c.expect(asked, info, "", step.meanwhile)

			c.kill(heir)
			c.restart(holder)
			c.run(200)
			c.expect(asked, info, "", step.finally)
		})
	}
}
