package rescue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"weir/model/jsapi"
	"weir/node/admin/connect"
)

// Cluster is what a rescue asks of the servers.
type Cluster interface {
	// Plan returns what has lost its majority, with all streams.
	Plan(ctx context.Context) (*jsapi.RescuePlan, error)
	// Rescue continues the catalog or a stream. It is safe for concurrent use.
	Rescue(ctx context.Context, request jsapi.RescueRequest) error
	// Remove removes the server with a short id from the cluster.
	Remove(ctx context.Context, id string) error
}

// requestTimeout outlasts the server's own limits for the survey and the takeover of a rescue.
const requestTimeout = 50 * time.Second

type client struct {
	nc    *connect.Conn
	hints io.Writer
}

// NewClient returns the cluster behind a connection of the system account. hints is told if the user seems to be of another account.
func NewClient(nc *connect.Conn, hints io.Writer) Cluster { return client{nc, hints} }

// errNoPlan means that another server may be able to answer.
var errNoPlan = errors.New("connect to a surviving server of release 0.6.0 or later with --server; see `weir help lost-majority`")

func (c client) Plan(ctx context.Context) (*jsapi.RescuePlan, error) {
	// The connection may have gone to an empty server that was started in place of a lost one.
	for others := len(c.nc.Servers()) - 1; ; others-- {
		plan, err := c.readPlan(ctx)
		if !errors.Is(err, errNoPlan) || others <= 0 {
			return plan, err
		}
		if err := c.nc.ForceReconnect(); err != nil {
			return nil, err
		}
	}
}

func (c client) readPlan(ctx context.Context) (*jsapi.RescuePlan, error) {
	var streams []jsapi.ImpairedStream
	for offset := 0; ; {
		var page jsapi.RescuePlanResponse
		err := c.call(ctx, "META.RESCUE.PLAN", jsapi.RescuePlanRequest{Offset: offset}, &page, &page.Response)
		unknown := page.Type != "" && page.Type != jsapi.TypeRescuePlan
		switch {
		case unknown && c.nc.ConnectedClusterName() == "":
			return nil, fmt.Errorf("server %s is not part of a cluster, so there is no majority to rescue; if its data is lost or corrupt, "+
				"see `weir help restore` or `weir help corruption`", c.nc.ConnectedServerName())
		case unknown:
			return nil, fmt.Errorf("server %s does not know this command; %w", c.nc.ConnectedServerName(), errNoPlan)
		case jsapi.CodeClusterRescue.Is(page.Error):
			return nil, fmt.Errorf("server %s has no copy of the catalog; %w", c.nc.ConnectedServerName(), errNoPlan)
		case err != nil:
			return nil, err
		}

		streams = append(streams, page.Streams...)
		if page.Next <= offset {
			page.Streams = streams
			return &page.RescuePlan, nil
		}
		offset = page.Next
	}
}

func (c client) Rescue(ctx context.Context, request jsapi.RescueRequest) error {
	var response jsapi.Response
	return c.call(ctx, "META.RESCUE", request, &response, &response)
}

func (c client) Remove(ctx context.Context, id string) error {
	var response jsapi.Response
	return c.call(ctx, "SERVER.REMOVE", jsapi.ServerRequest{Peer: id}, &response, &response)
}

// call sends a request, and decodes the answer into response, of which head is a part. A refusal is an error.
func (c client) call(ctx context.Context, subject string, request, response any, head *jsapi.Response) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	answer, err := c.nc.SystemRequest(ctx, subject, jsapi.AppendJSON(nil, request), c.hints)
	const needs = "this command needs a Weir cluster and a user of its system account, as in --context sys"
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %v; %s", requestTimeout, needs)
	}
	if err != nil {
		return fmt.Errorf("%w; %s", err, needs)
	}
	if err := json.Unmarshal(answer.Data, response); err != nil {
		return fmt.Errorf("the answer to %s: %w", subject, err)
	}
	if head.Error != nil {
		return errors.New(head.Error.Description)
	}
	return nil
}
