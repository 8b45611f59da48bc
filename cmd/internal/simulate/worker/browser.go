//go:build js

package main

import (
	"fmt"
	"runtime/debug"
	"strconv"
	"syscall/js"

	"weir/sim/explorer"
)

// gcPercent lets the garbage collector wait: a run is short, and the browser has the memory.
const gcPercent = 400

// main gives the worker's script its functions, and waits for their calls.
func main() {
	debug.SetGCPercent(gcPercent)
	export("runPlan", func(args []js.Value) ([]byte, error) { return answer([]byte(args[0].String()), postProgress) })
	export("planOfSeed", func(args []js.Value) ([]byte, error) { return planOfSeed(args[0].String(), args[1].String()) })
	export("seedOfLesson", func(args []js.Value) ([]byte, error) { return seedOfLesson(args[0].String()) })
	select {}
}

// postProgress reaches the page although the worker is busy.
func postProgress(events uint64) { js.Global().Call("postMessage", map[string]any{"events": events}) }

// export defines a function of JavaScript that returns {json} or {error}.
func export(name string, f func(args []js.Value) ([]byte, error)) {
	js.Global().Set(name, js.FuncOf(func(_ js.Value, args []js.Value) any {
		data, err := f(args)
		if err != nil {
			return map[string]any{"error": err.Error()}
		}
		return map[string]any{"json": string(data)}
	}))
}

// seedOfLesson returns a seed with which a lesson does what its text says.
func seedOfLesson(name string) ([]byte, error) {
	for _, l := range explorer.Lessons() {
		if l.Name == name {
			seed, err := l.FindSeed()
			return strconv.AppendUint(nil, seed, 10), err
		}
	}
	return nil, fmt.Errorf("this simulator has no lesson %s", name)
}
