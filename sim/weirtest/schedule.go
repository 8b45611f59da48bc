package weirtest

import (
	"time"

	"weir/sim/internal/testcluster"
)

// Schedule is a number of faults, in any order. They may overlap.
type Schedule = testcluster.Schedule

// Fault is a temporary failure. It has a Kind, hits some Servers or a Site, begins At a time after Play, and lasts For a while. Its Aim can
// make it wait for a message. This command describes all fields:
//
//	go doc weir/sim/internal/testcluster Fault
type Fault = testcluster.Fault

// Kind is a kind of fault.
type Kind = testcluster.Kind

// The kinds of faults. The methods of Cluster with the same names say what each does.
const (
	PowerOff        = testcluster.PowerOff
	Pause           = testcluster.Pause
	Partition       = testcluster.Partition
	PartitionOneWay = testcluster.PartitionOneWay
	SlowDisk        = testcluster.SlowDisk
	DiskFull        = testcluster.DiskFull
	Disconnect      = testcluster.Disconnect
	HungDisk        = testcluster.HungDisk
	ThinLink        = testcluster.ThinLink
	SilentPowerOff  = testcluster.SilentPowerOff
	Shutdown        = testcluster.Shutdown
	CutLink         = testcluster.CutLink
	StallLink       = testcluster.StallLink
)

// The kinds of faults that need an Aim. They hit only the client of their message.
const (
	// Stall holds back its message, and all that follows it on the connection in either direction. Everything arrives when the fault ends,
	// even if the client has closed the connection meanwhile. This fault makes a write arrive after a newer write of another client:
	//
	//	weirtest.Fault{Kind: weirtest.Stall, Aim: weirtest.Aim{
	//		Message: weirtest.Request, Operation: "put STATUS.*", Overtaken: 1, Lasts: time.Minute,
	//	}}
	Stall = testcluster.Stall
	// Crash ends a program of Cluster.Supervise at one of its messages, which is lost. It does not count the messages of other clients.
	Crash = testcluster.Crash
)

// Aim makes a fault of a schedule wait for a message between a client and a server. A request takes about two milliseconds, so a fault that
// is placed by the clock seldom meets one. This fault breaks the connection that carries the third ack, and the ack is lost:
//
//	weirtest.Fault{Kind: weirtest.Disconnect, Aim: weirtest.Aim{Message: weirtest.Ack, Skip: 2}}
//
// The fault waits from its time At, and begins just before the message arrives. It still ends at At+For or with Heal, and does not happen
// if the message has not come by then. If several faults wait for one message, the first takes it, and the others wait for the next.
//
// The message is lost if the fault is a Disconnect or a Crash, or cuts the power of the message's server. As with TCP, nothing that follows
// the message on its connection arrives either.
//
// Message and Skip choose the message. Operation, such as "publish orders.*", Client and NewSubject narrow the choice, and Next aims at what
// follows the preceding fault. Delay postpones the fault, and Lasts and Overtaken end it. This command describes all fields:
//
//	go doc weir/sim/internal/testcluster Aim
type Aim = testcluster.Aim

// Message is a set of kinds of messages between clients and servers, such as Request | Ack. Pings, subscriptions, pull requests, heartbeats
// and flow control belong to no kind, because client libraries send them at times of their own choosing.
type Message = testcluster.Message

// The kinds of messages.
const (
	// Request is what a client publishes, with or without a reply subject. It includes calls of the JetStream API and of Key-Value buckets.
	Request = testcluster.Request
	// Answer is the reply to a request or an ack, such as the acknowledgement of a publish.
	Answer = testcluster.Answer
	// Delivery is a message for a consumer or a subscription.
	Delivery = testcluster.Delivery
	// Ack is a client's response to a delivery. It includes naks, terms and reports of progress.
	Ack = testcluster.Ack
)

// Play runs a schedule in the background, with times counted from now. Heal ends its faults and drops those that have not begun. A fault
// that names a site goes to that site, and its Aim counts the messages of that site's clients.
func (c *Cluster) Play(schedule Schedule) {
	c.core().T().Helper()
	c.core().Play(schedule)
}

// RandomFaults draws a schedule of the given length from the seed: about one fault every four seconds, mostly on a single server. All
// faults end within that time. Each call returns a different schedule. It draws only the kinds up to Disconnect, and only for
// the servers of this hub or site.
//
// The faults are placed by the clock, so they seldom meet a request. Package faultgen also aims faults at messages, and breaks links.
func (c *Cluster) RandomFaults(during time.Duration) Schedule { return c.core().RandomFaults(during) }

// FaultsBegun returns how many faults have begun so far, from schedules or by calls such as PowerOff. It leaves out a fault of a schedule
// that has lasted for no time. For a hub, it includes the faults of its sites.
func (c *Cluster) FaultsBegun() int { return c.core().FaultsBegun() }

// FaultsMet returns how many aimed faults have met their message so far. For a hub, that includes the faults of its sites.
func (c *Cluster) FaultsMet() int { return c.core().FaultsMet() }
