// Package testcluster runs servers in this process, on simulated disks and with a simulated network between them. It injects faults, aims
// them at the messages of clients, and records a timeline.
//
// Package weirtest offers all that to Go tests, and package apptest to programs in any language. Since the latter is part of the server's
// binary, this package must not import the package testing.
package testcluster
