// Package integration tests whole servers, alone and in clusters, through the bytes that their clients send and receive.
//
// The servers run without goroutines, on a disk in memory and on a clock that the test advances. rig_test.go drives one server, and
// cluster_test.go connects several.
package integration
