//go:build js

package main

import (
	"runtime/debug"
	"syscall/js"
)

// gcPercent lets the garbage collector wait: a run is short, and the browser has the memory.
const gcPercent = 400

// main gives the worker's script a function that takes a plan and returns {recording} or {error}, and waits for its calls.
func main() {
	debug.SetGCPercent(gcPercent)
	js.Global().Set("runPlan", js.FuncOf(func(_ js.Value, args []js.Value) any {
		data, err := answer([]byte(args[0].String()))
		if err != nil {
			return map[string]any{"error": err.Error()}
		}
		return map[string]any{"recording": string(data)}
	}))
	select {}
}
