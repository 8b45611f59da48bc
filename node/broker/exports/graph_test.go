package exports

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/nats-io/jwt/v2"

	"weir/node/auth"
	"weir/spec/testseed"
)

// TestUpdatesEndAsAWholeLoad draws from so few accounts and subjects that cycles form and end all the time.
func TestUpdatesEndAsAWholeLoad(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(), 1))
	name := func() string { return string(rune('A' + random.IntN(6))) }
	pattern := func() jwt.Subject { return []jwt.Subject{"s.a", "s.b", "s.*"}[random.IntN(3)] }
	kind := func() jwt.ExportType { return []jwt.ExportType{jwt.Stream, jwt.Service}[random.IntN(2)] }

	var g Graph
	signed, applied := map[string]*auth.Account{}, map[string]Account{}
	for step := range 5000 {
		a := &auth.Account{Claims: jwt.NewAccountClaims(name())}
		for range random.IntN(5) {
			a.Claims.Exports.Add(&jwt.Export{Subject: "s.*", Type: kind(), TokenReq: random.IntN(8) == 0})
			a.Claims.Imports.Add(&jwt.Import{Subject: pattern(), Type: kind(), Account: name()})
		}
		var affected []Account
		if key := a.Claims.Subject; random.IntN(8) == 0 {
			g, affected, _ = g.Update(nil, []string{key}, 0)
			delete(signed, key)
		} else {
			g, affected, _ = g.Update([]*auth.Account{a}, nil, 0)
			signed[key] = a
		}
		for _, shared := range affected {
			applied[shared.Name] = shared
		}

		whole, _, _ := Graph{}.Update(slices.Collect(maps.Values(signed)), nil, 0)
		all := whole.All()
		if problems := Check(all); len(problems) > 0 || !reflect.DeepEqual(g.All(), all) || g.importers.Len() != whole.importers.Len() {
			t.Fatalf("step %d: %v\nupdated %+v\nloaded  %+v", step, problems, g.All(), all)
		}
		var declared []Account
		for _, shared := range all {
			if !reflect.DeepEqual(applied[shared.Name], shared) {
				t.Fatalf("step %d: the change to %+v was not reported", step, shared)
			}
			declared = append(declared, FromJWT(signed[shared.Name]))
		}
		if len(all) > 0 && len(Check(declared)) == 0 && !reflect.DeepEqual(declared, all) {
			t.Fatalf("step %d: valid imports of %+v are left out", step, declared)
		}
	}
}

func TestImportLastsAsLongAsItsToken(t *testing.T) {
	signer, from := accountKey(t)
	_, to := accountKey(t)
	token := jwt.NewActivationClaims(to)
	token.ImportSubject, token.ImportType, token.NotBefore, token.Expires = "x", jwt.Stream, 2, 4
	text, err := token.Encode(signer)
	if err != nil {
		t.Fatal(err)
	}
	exporter, importer := jwt.NewAccountClaims(from), jwt.NewAccountClaims(to)
	exporter.Exports.Add(&jwt.Export{Subject: "x", Type: jwt.Stream, TokenReq: true})
	importer.Imports.Add(&jwt.Import{Subject: "x", Type: jwt.Stream, Account: from, Token: text})

	g, _, _ := Graph{}.Update([]*auth.Account{{Claims: exporter}, {Claims: importer}}, nil, 0)
	for second, want := range []int{0, 0, 1, 1, 0, 0} {
		wall := int64(second) * 1e9
		g, _, _ = g.Update(g.Due(wall), nil, wall)
		if got := len(Find(g.All(), to).Imports); got != want || g.Due(wall) != nil {
			t.Errorf("second %d: %d imports, want %d; still due: %v", second, got, want, g.Due(wall))
		}
	}
}

func TestImportEndsWithEitherAccountAndReturnsWithItsRenewal(t *testing.T) {
	for _, expiring := range []string{"EXPORTER", "IMPORTER"} {
		sign := func(name string, expires int64) []*auth.Account {
			c := jwt.NewAccountClaims(name)
			c.Expires = expires
			c.Exports.Add(&jwt.Export{Subject: jwt.Subject(name), Type: jwt.Service})
			if from := map[string]string{"IMPORTER": "EXPORTER", "EXPORTER": "THIRD"}[name]; from != "" {
				c.Imports.Add(&jwt.Import{Subject: jwt.Subject(from), Type: jwt.Service, Account: from})
			}
			return []*auth.Account{{Claims: c}}
		}
		g, _, _ := Graph{}.Update(slices.Concat(sign("EXPORTER", 0), sign("IMPORTER", 0)), nil, 0)
		g, _, _ = g.Update(sign(expiring, 2), nil, 0)

		for second, want := range []int{1, 1, 0, 0, 1, 0} {
			wall := int64(second) * 1e9
			if second == 4 {
				g, _, _ = g.Update(sign(expiring, 5), nil, wall)
			}
			// Another update that comes first must not make the graph forget what is due.
			g, _, _ = g.Update(sign("THIRD", 0), nil, wall)
			g, _, _ = g.Update(g.Due(wall), nil, wall)
			if got := len(Find(g.All(), "IMPORTER").Imports); got != want || g.Due(wall) != nil {
				t.Errorf("%s, second %d: %d imports, want %d; still due: %v", expiring, second, got, want, g.Due(wall))
			}
		}
	}
}
