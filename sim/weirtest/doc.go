// Package weirtest starts JetStream servers inside a test and injects faults, to show how the program under test handles them.
//
// A test connects with nats.go as always, and cuts the power whenever it likes:
//
//	func TestOrders(t *testing.T) {
//		c := weirtest.Start(t)
//		js, err := jetstream.New(c.Connect())
//		...
//		c.PowerCut()
//		...
//	}
//
// Servers run on in-memory disks that lose unsynced data, and a cluster has its own network that can be partitioned. They are Weir servers,
// so an acknowledgement means that a majority has the message on disk; LazySync makes them acknowledge earlier, as nats-server does by
// default. Everything is cleaned up when the test ends.
//
// MQTT clients connect to Cluster.MQTTAddress. The option Config applies the accounts, permissions and limits of your own configuration,
// and the option Site adds leaf nodes, whose links can be cut and stalled. Each site has its own file, clients and faults.
//
// In a bubble of testing/synctest time is virtual, and a test may wait for hours: see Simulate.
//
// Package faultgen generates faults for property tests, and examples/mistakes has tests of applications to learn from. The files
// example_*_test.go of this package test exactly-once processing, a work queue, a lock and an outbox.
package weirtest
