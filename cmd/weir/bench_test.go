//go:build unix

package main

import (
	"slices"
	"strings"
	"testing"

	"weir/cmd/internal/servertest/bench"
)

func TestBenchHelpHasTheFlagsBeforeAllWorkloads(t *testing.T) {
	help, _ := command(t, "bench", "--help")
	_, afterFlags, _ := strings.Cut(help, "\nFlags:")
	single, clustered, _ := strings.Cut(afterFlags, "\nWorkloads with --replicas 3")
	for replicas, list := range map[int]string{1: single, bench.ReplicasOfClusters: clustered} {
		for _, line := range bench.Works(replicas) {
			if name := strings.Fields(line)[0]; !slices.Contains(strings.Fields(list), name) {
				t.Errorf("%s with %d replicas does not follow the flags", name, replicas)
			}
		}
	}
}
