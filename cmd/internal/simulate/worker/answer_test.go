package main

import (
	"encoding/json"
	"fmt"
	"testing"

	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/plan"
)

func TestAnswerIsTheRecordingOfThePlan(t *testing.T) {
	p := plan.Generate(3, plan.Options{Nodes: 3, Swarm: true})
	data, err := answer(p.Encode(), func(uint64) {})
	if err != nil {
		t.Fatal(err)
	}
	r := new(recording.Recording)
	if err := json.Unmarshal(data, r); err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("%016x", sim.Run(p, sim.Options{}).Hash); r.Hash != want {
		t.Errorf("the recording has the hash %s, the run has %s", r.Hash, want)
	}
}

func TestPlanOfSeedRefusesWhatTheCommandLineRefuses(t *testing.T) {
	for _, args := range [][2]string{{"18446744073709551616", "1"}, {"-1", "1"}, {"", "1"}, {"1", "0"}, {"1", "10"}, {"1", "three"}} {
		if _, err := planOfSeed(args[0], args[1]); err == nil {
			t.Errorf("there is a plan for %q", args)
		}
	}
}

func TestAnswerRefusesWhatCanNotBeRun(t *testing.T) {
	p := plan.Generate(3, plan.Options{Nodes: 3, Swarm: true})
	p.Plant = "no-such-fault"
	for _, request := range [][]byte{[]byte("{"), []byte("{}"), p.Encode()} {
		if _, err := answer(request, func(uint64) {}); err == nil {
			t.Errorf("%.40s was run", request)
		}
	}
}
