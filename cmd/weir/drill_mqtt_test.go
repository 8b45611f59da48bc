//go:build unix

package main

import (
	"os"
	"testing"

	"weir/cmd/internal/servertest/drill"
	"weir/spec/soak"
)

func TestMQTTDrill(t *testing.T) {
	soak.Only(t, soak.Elections)
	const devices = 300
	report, err := drill.MQTT(t.Context(), drill.Options{Binary: os.Args[0], Env: []string{asCommand + "=1"}, Rounds: 1, Clients: devices, Out: t.Output()})
	if err != nil {
		t.Fatal(err)
	}
	if len(report.Wrong) > 0 || report.Counts["messages delivered"] != devices || report.Counts["sessions resumed"] == 0 {
		t.Error(report)
	}
}
