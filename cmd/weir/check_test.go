package main

import (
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
