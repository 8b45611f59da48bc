package flags

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"weir/node/config"
)

func TestFlagsTakeOneDashOrTwoAndBothForms(t *testing.T) {
	for _, args := range []string{
		"-p 4333 -js -sd /d -a ::1 -n s1", "--port=4333 --jetstream --store_dir=/d --net=::1 --name s1",
		"-port 4333 -js=true -store_dir /d -addr ::1 --server_name=s1",
	} {
		f, err := Parse(strings.Fields(args))
		if err != nil {
			t.Fatalf("%s: %v", args, err)
		}
		c := config.Default()
		f.Apply(&c)
		if c.Port != 4333 || !c.JetStream.Enabled || c.JetStream.StoreDir != "/d" || c.Host != "::1" || c.ServerName != "s1" {
			t.Errorf("%s: got %+v", args, c)
		}
	}
}

func TestClusterFlags(t *testing.T) {
	for args, want := range map[string]config.Cluster{
		"-cluster nats://h:6222":                                   {Host: "h", Port: 6222},
		"--cluster_listen=nats://u:p%40@[::1]:-1":                  {Host: "::1", Port: -1, User: "u", Password: "p@"},
		"-cluster nats://h:6222 -cluster_name c -cluster= -name x": {Name: "c"},
		"-cluster h:1 -routes nats://a:1,,nats://u:p@b:2 --cluster_advertise=e:1 -no_advertise --connect_retries 3": {
			Host: "h", Port: 1, Advertise: "e:1", NoAdvertise: true, ConnectRetries: 3,
			Routes: []config.Route{{Address: "a:1"}, {Address: "b:2", User: "u", Password: "p"}},
		},
	} {
		f, err := Parse(strings.Fields(args))
		if err != nil {
			t.Errorf("%s: %v", args, err)
			continue
		}
		c := config.Config{Cluster: config.Cluster{User: "file", Password: "file"}}
		f.Apply(&c)
		if !reflect.DeepEqual(c.Cluster, want) {
			t.Errorf("%s gives %+v, want %+v", args, c.Cluster, want)
		}
	}
}

func TestLogFlags(t *testing.T) {
	for args, want := range map[string][3]bool{
		"-D": {true, false, false}, "-V": {false, true, false}, "-VV": {false, true, true}, "-DV": {true, true, false},
		"-DVV": {true, true, true}, "--debug=false": {}, "": {},
	} {
		f, err := Parse(strings.Fields(args))
		if err != nil {
			t.Fatal(err)
		}
		c := config.Default()
		f.Apply(&c)
		if got := [3]bool{c.Log.Debug, c.Log.Trace, c.Log.TraceVerbose}; got != want {
			t.Errorf("%q sets debug, trace, verbose to %v, want %v", args, got, want)
		}
	}
}

func TestWrongFlagsAreUsageErrors(t *testing.T) {
	for _, args := range []string{"-foo", "-p", "-p x", "-js=perhaps", "-cluster x", "-cluster nats://u@h:1", "-routes h:1"} {
		if _, err := Parse(strings.Fields(args)); !errors.As(err, &UsageError{}) {
			t.Errorf("%q: got %v", args, err)
		}
	}
	for args, want := range map[string]string{
		"-js -help_tls": "flag -help_tls is",
	} {
		_, err := Parse(strings.Fields(args))
		if err == nil || errors.As(err, &UsageError{}) || !strings.HasPrefix(err.Error(), want+" not supported") {
			t.Errorf("%q: got %v", args, err)
		}
	}
	if _, err := Parse([]string{"foo"}); err == nil || errors.As(err, &UsageError{}) {
		t.Errorf("an unknown command gave %v", err)
	}
}

func TestMistypedFlagGetsASuggestion(t *testing.T) {
	for args, want := range map[string]string{
		"--store-dir /d": "flag provided but not defined: -store-dir; did you mean --store_dir?",
		"-jetsream":      "flag provided but not defined: -jetsream; did you mean --jetstream?",
		"-frobnicate":    "flag provided but not defined: -frobnicate",
	} {
		if _, err := Parse(strings.Fields(args)); err == nil || err.Error() != want {
			t.Errorf("%q: got %v, want %s", args, err, want)
		}
	}
}
