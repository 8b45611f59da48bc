package weirtest_test

import (
	"fmt"
	"testing"
	"time"

	"weir/sim/weirtest"
)

func TestSchedulePrintsAsItIsWritten(t *testing.T) {
	schedule := weirtest.Schedule{
		{Kind: weirtest.PartitionOneWay, Servers: []int{0, 2}, At: 0, For: 2 * time.Second},
		{Kind: weirtest.SlowDisk, At: 1500 * time.Millisecond, For: 0, By: 7 * time.Nanosecond},
		{Kind: weirtest.ThinLink, Servers: []int{1}, At: 0, For: 0, BitsPerSecond: 9600},
	}
	const want = `weirtest.Schedule{
	{Kind: weirtest.PartitionOneWay, Servers: []int{0, 2}, At: 0, For: 2 * time.Second}, // partition one way of server-0, server-2
	{Kind: weirtest.SlowDisk, At: 1500 * time.Millisecond, For: 0, By: 7 * time.Nanosecond}, // slow disk by 7ns of all servers
	{Kind: weirtest.ThinLink, Servers: []int{1}, At: 0, For: 0, BitsPerSecond: 9600}, // thin link at 9600 bit/s of server-1
}`
	if got := fmt.Sprintf("%#v", schedule); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	const alone = "weirtest.Fault{Kind: weirtest.PowerOff, At: 0, For: 0} weirtest.Schedule{}"
	if got := fmt.Sprintf("%#v %#v", weirtest.Fault{}, weirtest.Schedule(nil)); got != alone {
		t.Errorf("got %s, want %s", got, alone)
	}
}

func TestAimPrintsAsItIsWritten(t *testing.T) {
	schedule := weirtest.Schedule{{Kind: weirtest.Pause, Aim: weirtest.Aim{
		Message: weirtest.Request | weirtest.Ack, Skip: 2, NewSubject: true, ItsServer: true, Delay: 10 * time.Microsecond, Lasts: time.Second,
	}}}
	const want = "weirtest.Schedule{\n\t{Kind: weirtest.Pause, At: 0, For: 0, Aim: weirtest.Aim{Message: weirtest.Request | weirtest.Ack, " +
		"Skip: 2, NewSubject: true, ItsServer: true, Delay: 10 * time.Microsecond, Lasts: 1 * time.Second}}, " +
		"// pause of the client's server for 1s, 10µs after request or ack 3 with a new subject\n}"
	if got := fmt.Sprintf("%#v", schedule); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
