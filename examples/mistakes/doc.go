// Package mistakes shows seven common mistakes of JetStream applications. Each file has a wrong function beside its corrected form, and
// properties_test.go has the properties that tell the two apart.
//
// To see a property fail, with its shrunk counterexample, pass the flag -show:
//
//	go test ./examples/mistakes -run TestRedelivery/wrong -show
package mistakes
