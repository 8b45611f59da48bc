//go:build js

package main

import (
	"runtime/debug"
	"syscall/js"

	"weir/sim/explorer"
)

// gcPercent lets the garbage collector wait: a run is short, and the browser has the memory.
const gcPercent = 400

// main gives the worker's script its functions, and waits for their calls. runPlan takes a plan and returns {recording} or {error}.
func main() {
	debug.SetGCPercent(gcPercent)
	js.Global().Set("runPlan", js.FuncOf(func(_ js.Value, args []js.Value) any {
		data, err := answer([]byte(args[0].String()))
		if err != nil {
			return map[string]any{"error": err.Error()}
		}
		return map[string]any{"recording": string(data)}
	}))
	js.Global().Set("lessonSeed", js.FuncOf(lessonSeed))
	select {}
}

// lessonSeed takes the name of a lesson, and returns {seed} with which it does what its text says, or {error}.
func lessonSeed(_ js.Value, args []js.Value) any {
	for _, l := range explorer.Lessons() {
		if l.Name != args[0].String() {
			continue
		}
		seed, err := l.FindSeed()
		if err != nil {
			return map[string]any{"error": err.Error()}
		}
		return map[string]any{"seed": seed}
	}
	return map[string]any{"error": "this simulator has no lesson " + args[0].String()}
}
