// Package calltrace holds the traces in ARCHITECTURE.md to the code. Its test builds a server in which every function below node reports
// its calls, and records one publish and one pull delivery. Run it with -v to see all calls but those that only read.
//
// It fails if a documented trace names a call that does not happen, or skips a package.
package calltrace
