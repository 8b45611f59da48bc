package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// newMachine gives the test an empty home and an empty temporary directory, and returns the default store_dir.
func newMachine(t *testing.T) (base string) {
	useTempDir(t)
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home) // for Windows
	t.Setenv(defaultStoreVariable, "")
	return filepath.Join(home, ".weir")
}

// serveOnce starts a server as `weir -js` does, with further flags, and returns the sequence of a message that it stores.
func serveOnce(t *testing.T, flags ...string) uint64 {
	t.Helper()
	s := start(t, Options{Flags: append([]string{"-js"}, flags...), DontListen: true})
	nc := must(inProcess(s))
	defer nc.Close()
	seq := publishOne(nc, "hello")
	must(0, s.Shutdown())
	return seq
}

// expectNoStart expects that both a start and a check name all the texts.
func expectNoStart(t *testing.T, o Options, texts ...string) {
	t.Helper()
	o.DontListen = true
	s, err := Start(t.Context(), o)
	if err == nil {
		must(0, s.Shutdown())
	}
	_, notices, _ := Check(o)
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(err), text) || !strings.Contains(fmt.Sprint(notices), text) {
			t.Errorf("%+v: the start says %v, and the check %q; want %q", o, err, notices, text)
		}
	}
}

func TestDefaultStoreOutlastsTheTemporaryDirectory(t *testing.T) {
	for _, variable := range []string{"", t.TempDir(), filepath.Join(t.TempDir(), "jetstream")} {
		base := newMachine(t)
		t.Setenv(defaultStoreVariable, variable)
		serveOnce(t)
		useTempDir(t)
		if seq := serveOnce(t); seq != 2 {
			t.Errorf("with the variable %q, the second message has sequence %d", variable, seq)
		}
		if holdsData(base) != (variable == "") {
			t.Errorf("with the variable %q, the home directory has data: %t", variable, holdsData(base))
		}
	}
}

func TestServerDoesNotBeginAnewBesideTheTemporaryStore(t *testing.T) {
	for _, found := range []string{".", "jetstream", "jetstream/$G/streams/S", "weir-adopted/wal", "port-4222/jetstream"} {
		base := newMachine(t)
		must(0, os.MkdirAll(filepath.Join(temporaryBase(), found), 0o700))
		for range 2 { // a supervisor tries again
			expectNoStart(t, Options{Flags: []string{"-js"}}, temporaryBase(), base, "store_dir")
		}
		if _, err := os.Stat(base); err == nil {
			t.Errorf("beside %s, the refused start has made %s", found, base)
		}
	}
}

func TestStepsOfTheRefusalKeepTheStreams(t *testing.T) {
	base := newMachine(t)
	serveOnce(t, "-sd", temporaryBase())
	expectNoStart(t, Options{Flags: []string{"-js"}}, "set store_dir to "+temporaryBase()+" instead")
	serveOnce(t, "-sd", temporaryBase())

	t.Setenv(defaultStoreVariable, temporaryBase())
	serveOnce(t)
	t.Setenv(defaultStoreVariable, "")

	must(0, os.Rename(temporaryBase(), base))
	serveOnce(t, "-sd", base)
	if seq := serveOnce(t); seq != 5 {
		t.Errorf("the fifth message has sequence %d", seq)
	}
}

func TestSecondServerIsNotSentToTheDirectoryOfTheFirst(t *testing.T) {
	base := newMachine(t)
	serveOnce(t, "-sd", filepath.Join(temporaryBase(), "port-4002"))
	expectNoStart(t, Options{Flags: []string{"-js", "-p", "4002"}}, "such as "+filepath.Join(base, "port-4002")+",")
}

func TestTemporaryStoreDoesNotHideTheDefault(t *testing.T) {
	newMachine(t)
	serveOnce(t)
	serveOnce(t)
	serveOnce(t, "-sd", temporaryBase())
	if seq := serveOnce(t); seq != 3 {
		t.Errorf("the third message has sequence %d", seq)
	}

	first, release, err := loadForStart(&Options{Flags: []string{"-js"}})
	must(0, err)
	defer release()
	if !strings.Contains(first.warnings.Error(), "does not use "+temporaryBase()) {
		t.Errorf("the notices are %v", first.warnings)
	}

	// A further server is refused only if it has left a directory of its own behind.
	own := filepath.Join(temporaryBase(), "port-4002")
	serveOnce(t, "-sd", own)
	serveOnce(t, "-p", "4001")
	if _, _, err := loadForStart(&Options{Flags: []string{"-js", "-p", "4002"}}); !strings.Contains(fmt.Sprint(err), own+" exists") {
		t.Errorf("the server whose streams are in %s: %v", own, err)
	}
}

// People download the nats tool to the temporary directory.
func TestFileIsNoTemporaryStore(t *testing.T) {
	newMachine(t)
	writeFile(t, temporaryBase(), "")
	serveOnce(t)
}

func TestOnlyJetStreamNeedsAHomeDirectory(t *testing.T) {
	newMachine(t)
	t.Setenv("HOME", "")
	t.Setenv("USERPROFILE", "")
	expectNoStart(t, Options{Flags: []string{"-js"}}, "-sd")
	start(t, Options{Flags: []string{"-n", "core"}, DontListen: true})
}

func TestProgramSaysWhetherItsStreamsLast(t *testing.T) {
	base := newMachine(t)
	file := filepath.Join(t.TempDir(), "a.conf")
	writeFile(t, file, "jetstream {}")
	for _, o := range []Options{{}, {Config: "max_payload: 100"}, {ConfigFile: file}} {
		expectNoStart(t, o, "StoreDir", "Temporary")
		o.Temporary, o.DontListen = true, true
		start(t, o)

		o.StoreDir = t.TempDir()
		if err := checkOnly(&o); !strings.Contains(fmt.Sprint(err), "use one of them") {
			t.Errorf("%+v: %v", o, err)
		}
	}
	must(0, must(Start(t.Context(), Options{Config: "jetstream: false", DontListen: true})).Shutdown())

	if _, err := os.Stat(base); err == nil {
		t.Errorf("a server has made %s", base)
	}
}

func TestServersWithoutAStoreDirectoryFindTheirOwn(t *testing.T) {
	base := newMachine(t)
	claim := func(port string) (dir string, release func()) {
		s, release, err := loadForStart(&Options{Flags: strings.Fields("-js -p " + port)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(release)
		if announced := strings.Contains(s.warnings.Error(), s.dataDir); announced == (s.dataDir == dataDirIn(base)) {
			t.Errorf("%s is announced: %t", s.dataDir, announced)
		}
		return filepath.ToSlash(must(filepath.Rel(base, s.dataDir))), release
	}
	expect := func(port, want string) (release func()) {
		t.Helper()
		dir, release := claim(port)
		if dir != want {
			t.Errorf("the server on port %s takes %s, want %s", port, dir, want)
		}
		return release
	}
	first, second := expect("4001", "jetstream"), expect("4002", "port-4002/jetstream")
	expect("4002 -a 127.0.0.2", "port-4002-2/jetstream")
	if _, _, err := loadForStart(&Options{Flags: []string{"-js", "-p", "4001"}}); err == nil || !strings.Contains(err.Error(), "still running") {
		t.Errorf("a second server on the same address: %v", err)
	}
	expect("-1", "port-any/jetstream")
	first()
	second()
	expect("4002", "jetstream")() // it had stored nothing
	newTestServer(t, true).start(fmt.Sprintf("jetstream { store_dir: %q }", filepath.Join(base, "port-4002"))).stop()
	expect("4002", "port-4002/jetstream")
	newTestServer(t, true).start(fmt.Sprintf("jetstream { store_dir: %q }", base))
	expect("4003", "port-4003/jetstream")
}

// A server that began in a subdirectory would stay there, and never see the streams of its volume again.
func TestNewContainerWaitsForTheVolumeOfItsPredecessor(t *testing.T) {
	newMachine(t)
	volume := t.TempDir()
	t.Setenv(defaultStoreVariable, volume)
	claim := func(flags string) (release func(), err error) {
		_, release, err = loadForStart(&Options{Flags: strings.Fields("-js " + flags)})
		return release, err
	}
	expectRefusal := func(predecessor string) {
		t.Helper()
		release, err := claim("-a 127.0.0.2 -p 4001")
		if err == nil {
			release()
		}
		if !strings.Contains(fmt.Sprint(err), "still running on "+volume) {
			t.Errorf("beside a server %s: %v", predecessor, err)
		}
	}

	release := must(claim("-a 127.0.0.1 -p 4001"))
	expectRefusal("on another host")
	must(claim("-p 4002"))() // a further server
	release()

	must(0, os.Remove(filepath.Join(volume, "weir.address")))
	start(t, Options{StoreDir: volume, DontListen: true})
	expectRefusal("that names the volume")
}

// The directory may be that of nats-server, whose health check fails over any entry that is no account.
func TestClaimLeavesNothingInTheDataDirectory(t *testing.T) {
	base := newMachine(t)
	must(0, os.MkdirAll(dataDirIn(base), 0o700))

	release := must(claimBase(base))
	release()
	if entries := must(os.ReadDir(dataDirIn(base))); len(entries) > 0 {
		t.Errorf("the directory has %v", entries)
	}
}

// TestOnlyTheDataDirectoryHasToBeWritable is the case of a container with a volume at the usual path. A directory in the place of the lock
// file stands for permissions, which do not bind root.
func TestOnlyTheDataDirectoryHasToBeWritable(t *testing.T) {
	base := newMachine(t)
	must(0, os.MkdirAll(filepath.Join(base, "weir.lock"), 0o700))
	s, release, err := loadForStart(&Options{Flags: []string{"-js"}})
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if s.dataDir != dataDirIn(base) {
		t.Errorf("the data is in %s", s.dataDir)
	}
}
