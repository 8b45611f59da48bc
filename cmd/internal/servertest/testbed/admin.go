//go:build unix

package testbed

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
)

const (
	// AnswerMax is how long a client waits for the answer to one request.
	AnswerMax = 3 * time.Second
	// RetryEvery is the pause between two attempts of Retry.
	RetryEvery = 100 * time.Millisecond
)

// Retry calls try, with AnswerMax for each attempt, until it succeeds or ctx ends.
func Retry(ctx context.Context, try func(context.Context) error) error {
	for {
		limit, cancel := context.WithTimeout(ctx, AnswerMax)
		err := try(limit)
		cancel()
		if err == nil {
			return nil
		}
		if !Sleep(ctx, RetryEvery) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// Sleep waits for d. It reports false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Admin makes JetStream API requests on a connection.
type Admin struct{ Conn *nats.Conn }

// Admin connects as AppUser or SystemUser. The connection reconnects forever, and no server has to be up yet.
func (c *Cluster) Admin(user string) (Admin, error) {
	nc, err := nats.Connect(c.URLs(), nats.UserInfo(user, user), nats.MaxReconnects(-1),
		nats.ReconnectWait(50*time.Millisecond), nats.RetryOnFailedConnect(true), nats.PingInterval(time.Second),
		nats.MaxPingsOutstanding(2), nats.IgnoreDiscoveredServers())
	return Admin{nc}, err
}

// Request is record.Request on the connection.
func (a Admin) Request(ctx context.Context, subject string, request, answer any) error {
	return record.Request(ctx, a.Conn, subject, request, answer)
}

// StreamInfo returns the info of a stream.
func (a Admin) StreamInfo(ctx context.Context, stream string) (info jetstream.StreamInfo, err error) {
	err = a.Request(ctx, "STREAM.INFO."+stream, nil, &info)
	return info, err
}

// Leader returns the name of the server that leads a stream. It waits for at most a second.
func (a Admin) Leader(stream string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	info, err := a.StreamInfo(ctx, stream)
	if err != nil {
		return "", err
	}
	if info.Cluster == nil || info.Cluster.Leader == "" {
		return "", fmt.Errorf("%s has no leader", stream)
	}
	return info.Cluster.Leader, nil
}

// Stream names a stream and the number of replicas that it should have.
type Stream struct {
	Name     string
	Replicas int
}

// CheckCurrent returns an error unless each stream has a leader and its number of replicas, all of them current.
func (a Admin) CheckCurrent(ctx context.Context, streams ...Stream) error {
	for _, s := range streams {
		info, err := a.StreamInfo(ctx, s.Name)
		if err != nil {
			return err
		}
		group := info.Cluster
		if s.Replicas == 1 && group == nil {
			continue
		}
		if group == nil || group.Leader == "" || len(group.Replicas) != s.Replicas-1 {
			return fmt.Errorf("%s is led and followed by %+v, not by %d servers", s.Name, group, s.Replicas)
		}
		for _, p := range group.Replicas {
			if !p.Current || p.Offline {
				return fmt.Errorf("%s: the replica on %s is not current: %+v", s.Name, p.Name, *p)
			}
		}
	}
	return nil
}
