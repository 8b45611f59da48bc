package weirtest_test

import (
	"fmt"
	"net"
	"net/url"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"weir/sim/weirtest"
)

// device connects a Paho client with a durable session to one server. Its messages go to received.
func device(t *testing.T, c *weirtest.Cluster, id string, server int, received chan<- string) paho.Client {
	t.Helper()
	dial := c.MQTTDialer()
	options := paho.NewClientOptions().AddBroker("tcp://" + c.MQTTAddress(server)).SetClientID(id).SetCleanSession(false).SetAutoReconnect(false)
	options.SetCustomOpenConnectionFn(func(u *url.URL, _ paho.ClientOptions) (net.Conn, error) { return dial(u.Host) })
	options.SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) { received <- string(m.Payload()) })
	client := paho.NewClient(options)
	succeed(t, client.Connect())
	t.Cleanup(func() { client.Disconnect(1000) })
	return client
}

func succeed(t *testing.T, token paho.Token) {
	t.Helper()
	if !token.WaitTimeout(time.Minute) || token.Error() != nil {
		t.Fatalf("%T: %v", token, token.Error())
	}
}

func TestMQTTClientsSurviveFaults(t *testing.T) {
	weirtest.Simulate(t, 3, func(t *testing.T, c *weirtest.Cluster) {
		received := make(chan string, 10)
		first := device(t, c, "receiver", 0, received)
		succeed(t, first.Subscribe("t", 2, nil))
		first.Disconnect(1000)
		sender := device(t, c, "sender", 1, nil)
		for i := range 3 {
			succeed(t, sender.Publish("t", 2, false, fmt.Sprint(i)))
		}

		// A server that cannot store a message neither acknowledges it nor keeps its client waiting.
		c.PowerOff(0, 2)
		token := sender.Publish("other", 1, false, "m")
		if acknowledged := token.WaitTimeout(time.Minute) && token.Error() == nil; acknowledged || sender.IsConnectionOpen() {
			t.Errorf("without a majority: acknowledged %v, connected %v", acknowledged, sender.IsConnectionOpen())
		}
		c.PowerCut()
		c.Heal()
		device(t, c, "receiver", 2, received)
		c.Advance(time.Second)
		close(received)
		all := ""
		for payload := range received {
			all += payload
		}
		if all != "012" {
			t.Errorf("received %q", all)
		}
	}, weirtest.Servers(3))
}

func TestMQTTInRealTime(t *testing.T) {
	c := weirtest.Start(t)
	received := make(chan string, 1)
	succeed(t, device(t, c, "d", 0, received).Subscribe("a/b", 1, nil))
	if err := c.Connect().Publish("a.b", []byte("m")); err != nil {
		t.Fatal(err)
	}
	if got := <-received; got != "m" {
		t.Errorf("received %q", got)
	}
}
