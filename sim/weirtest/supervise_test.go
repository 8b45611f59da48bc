package weirtest_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/sim/weirtest"
)

func TestSupervisedProgramStartsAgainAfterAllServersWereDown(t *testing.T) {
	both(t, func(t *testing.T) {
		c := weirtest.Start(t)
		lives := make(chan context.Context)
		c.Supervise("app", func(ctx context.Context, nc *nats.Conn) {
			nc.SetClosedHandler(func(*nats.Conn) {})
			select {
			case lives <- ctx:
			case <-ctx.Done():
			}
			<-ctx.Done()
		})

		first := <-lives
		c.PowerOff()
		<-first.Done()
		c.PowerOn()
		<-lives
		wantInTimeline(t, c, `client "app" has crashed, and starts again`)
	})
}

func TestSupervisedProgramCrashesBeforeItSeesTheError(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		c.Play(weirtest.Schedule{{Kind: weirtest.PowerOff, For: time.Minute, Aim: weirtest.Aim{Message: weirtest.Answer}}})
		answered := make(chan struct{})
		c.Supervise("app", func(ctx context.Context, nc *nats.Conn) {
			if _, err := nc.Request("$JS.API.INFO", nil, time.Minute); err != nil {
				if ctx.Err() == nil {
					t.Errorf("the program lives to see %v", err)
				}
				panic(err)
			}
			close(answered)
			<-ctx.Done()
		})
		<-answered
		wantInTimeline(t, c, "has crashed")
	})
}

func TestClientKeepsItsNameWhenItReconnects(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		c.Connect()
		c.Connect()
		time.Sleep(time.Second)
		c.Disconnect()
		time.Sleep(time.Second)
		if n := strings.Count(c.Timeline(), "client 2 connected"); n != 2 {
			t.Errorf("client 2 has connected %d times, want 2", n)
		}
	})
}
