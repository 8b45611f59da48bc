// Package calltrace holds the traces in ARCHITECTURE.md to the code. Its test builds a server in which every function in the rooms of
// node reports its calls, and records one publish and one pull delivery. Run it with -v to see all calls.
//
// It fails if a room is entered while it is already on the stack, or if a documented trace names a call that does not happen or skips a
// room. Reading from a room that is on the stack does not count as entering it; see readOnly for the definition.
package calltrace
