package main

import "testing"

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
