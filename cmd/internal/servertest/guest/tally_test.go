//go:build linux

package main

import "testing"

func TestATallyNamesUndecidedStreams(t *testing.T) {
	text := tally{acknowledged: 9, undecided: []string{"S: undecided"}}.String()
	if text != "0 of 9 acknowledged messages lost; stream S: undecided" {
		t.Error(text)
	}
}
