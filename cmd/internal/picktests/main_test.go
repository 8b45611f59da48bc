package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestTestsAreFoundThroughTheirHelpers(t *testing.T) {
	dir := fstest.MapFS{
		"product.go": {Data: []byte(`package p
func TestInTheProduct() { soak.Only() }`)},
		"helpers_test.go": {Data: []byte(`package p
func helper() { helper(); soak.Only() }
type script struct{}
func newScript() *script { return nil }
func (s *script) cluster() { helper() }
var commands = map[string]func(*script){"cluster": (*script).cluster}
func TestMain() { flag.Parse() }`)},
		"tests_test.go": {Data: []byte(`package p
func TestDirect() { t.Run("sub", func() { soak.Only() }) }
func TestHelper() { helper() }
func TestMethod() { newScript().cluster() }
type story struct{ *script }
func TestEmbedded() { story{}.cluster() }
func TestTable() { commands[word]() }
func TestNamesake() { script := 1; server.cluster(script); other.helper(); other.Only() }
func TestProperty() { rapid.Check(soak.Cases()) }
func Example() {}`)},
	}
	for wanted, want := range map[string]string{
		"soak.Only":        "TestDirect TestEmbedded TestHelper TestMethod TestTable",
		"rapid,other.Only": "TestNamesake TestProperty",
		"soak.Enabled":     "",
		"flag.Parse":       "Example TestDirect TestEmbedded TestHelper TestMethod TestNamesake TestProperty TestTable",
	} {
		tests, err := pick(dir, strings.Split(wanted, ","))
		if got := strings.Join(tests, " "); got != want || err != nil {
			t.Errorf("%s: got %q with error %v, want %q", wanted, got, err, want)
		}
	}
}
