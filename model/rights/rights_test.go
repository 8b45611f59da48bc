package rights

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/readrules"
)

func TestEveryHeaderFieldHasOneFullRow(t *testing.T) {
	rows := map[string]int{}
	for _, row := range fields {
		for _, name := range row.names {
			rows[name]++
		}
		if slices.Contains(row.fates[:], 0) {
			t.Errorf("table.go must say what happens to %v on each way, but has only %v", row.names, row.fates)
		}
	}
	for _, family := range families {
		if slices.Contains(family.fates[:], 0) {
			t.Errorf("table.go must say what happens to %s* on each way, but has only %v", family.prefix, family.fates)
		}
	}
	delete(rows, readrules.Field)
	delete(rows, readrules.SubscriberField)

	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "../header/names.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	names, err := new(types.Config).Check("header", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	isField := regexp.MustCompile(`^\w+(-\w+)+$`)
	for _, id := range names.Scope().Names() {
		name := constant.StringVal(names.Scope().Lookup(id).(*types.Const).Val())
		if isField.MatchString(name) && rows[name] != 1 {
			t.Errorf("table.go must say once what header.%s needs and what happens to it, but has %d rows for it", id, rows[name])
		}
		delete(rows, name)
	}
	if len(rows) > 0 {
		t.Errorf("names.go lacks %v", rows)
	}
}

func TestEveryKindOfAckHasARow(t *testing.T) {
	for kind := jsapi.AckUnknown; !strings.HasPrefix(kind.String(), "AckKind("); kind++ {
		if int(kind) >= len(acks) || jsapi.ParseAckBody([]byte(acks[kind].name)).Kind != kind {
			t.Errorf("table.go must say which right the ack %v needs", kind)
		}
	}
}

func TestNeeds(t *testing.T) {
	const ack = "$JS.ACK.S.C.1.1.1.1.0"
	for _, c := range []struct{ to, reply, fields, body, want string }{
		{to: "a", fields: "Nats-Msg-Id: 1|Nats-TTL: 1s|Nats-Rollup: sub"},
		{to: "a", fields: "Nats-Rollup:  aLL|Nats-Rollup: sub", want: ">"},
		{to: "a.*", fields: "Nats-Rollup: sub", want: "a.*"},
		{to: "a.*", fields: "Nats-Schedule: @hourly|Nats-Schedule-Target: t|Nats-Schedule-Source: s", want: "a.* t s"},
		{to: "a", fields: "Nats-Schedule-Target: t|Nats-Schedule-Source: s"},
		{to: "a", fields: "Nats-Scheduler: s|Nats-Schedule-Next: purge", want: "s"},
		{to: "a", fields: "Nats-Scheduler: s|Nats-Schedule-Next: 2030-01-01T00:00:00Z"},
		{to: "a", fields: "Weir-Once: " + ack + " label|Weir-Once: a.b|Weir-Once:|Weir-Once: " + ack + "1", want: ack + " " + ack + "1"},
		{to: ack, reply: "r", body: "+NXT 5", want: ack},
		{to: ack, body: "+NXT"},
		{to: ack, reply: "r", body: "+ACK"},
		{to: "a", reply: "r", body: "+NXT"},
	} {
		to, reply, body := []byte(c.to), []byte(c.reply), []byte(c.body)
		hdr := []byte("NATS/1.0\r\n" + strings.ReplaceAll(c.fields, "|", "\r\n") + "\r\n\r\n")
		var needs []Need
		allocations := testing.AllocsPerRun(5, func() { needs = AppendNeeds(needs[:0], to, reply, hdr, body) })
		var got []string
		for _, n := range needs {
			got = append(got, string(n.Subject))
		}
		if strings.Join(got, " ") != c.want || allocations > 0 {
			t.Errorf("%+v: needs %q, with %v allocations", c, got, allocations)
		}
		for _, way := range []Way{StreamImport, Response} {
			if left := AppendNeeds(nil, to, nil, way.WithoutNeeds(hdr), nil); left != nil {
				t.Errorf("%+v: WithoutNeeds leaves %v on way %v", c, left, way)
			}
		}
	}
}
