package plants

// Tester is the part of testing.TB that Put takes.
type Tester interface {
	Helper()
	Cleanup(func())
	Skip(args ...any)
	Fatalf(format string, args ...any)
}

// Put makes the plant with the name active until the test ends, or another call takes its place. In an ordinary build, which has no
// patches, the test is skipped: `weir sim --plant NAME` writes the overlay that `go test` takes to build it with them.
func Put(t Tester, name string) {
	t.Helper()
	if !Built {
		t.Skip("takes a build with planted faults: go test -overlay bin/_planted/overlay.json")
	}
	p, found := Find(name)
	if !found {
		t.Fatalf("there is no planted fault %q", name)
	}
	Activate(&p)
	t.Cleanup(func() { Activate(nil) })
}
