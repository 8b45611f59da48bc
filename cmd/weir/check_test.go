package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCommandInTheReportHasNoSecrets(t *testing.T) {
	flags := checkCommand().Flags()
	err := flags.Parse([]string{
		"--server", "nats://ann:s3c/r@t@a:4222,t0ken@b,c", "--kill", "--direct=false", "--fault", "curl -u ann:secret x", "--container", "n1=one",
	})
	if err != nil {
		t.Fatal(err)
	}
	want := "weir check --server=[hidden]@a:4222,[hidden]@b,c --kill --direct=false --fault=[hidden] --container=n1=one"
	if got := commandWithoutSecrets(flags); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestTheEnvironmentDoesNotChooseTheServersOfACheck(t *testing.T) {
	context := filepath.Join(t.TempDir(), "production.json")
	if err := os.WriteFile(context, []byte(`{"url":"nats://127.0.0.1:1","token":"word"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("NATS_URL", "")
	t.Setenv("NATS_CONTEXT", context)

	var unnamed, byContext, byServer checkFlags
	byContext.server.Context, byServer.Servers = context, []string{"nats://127.0.0.1:1"}
	if err := errors.Join(unnamed.loadConnection(), unnamed.validate()); !strings.Contains(fmt.Sprint(err), "--server is missing") {
		t.Errorf("a check without flags has the servers %q: %v", unnamed.Servers, err)
	}
	for _, o := range []*checkFlags{&byContext, &byServer} {
		if err := o.loadConnection(); err != nil || len(o.Servers) != 1 || o.server.Token != "word" {
			t.Errorf("a check with a flag has the servers %q and the settings %+v: %v", o.Servers, o.server, err)
		}
	}
}

func TestTheReportDoesNotOverwriteTheHistory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history.jsonl")
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	o := checkFlags{history: path, page: path}
	if _, err := o.checkFile(checkCommand().Flags()); err == nil || !strings.Contains(err.Error(), "would overwrite") {
		t.Errorf("got %v, want a refusal", err)
	}
}
