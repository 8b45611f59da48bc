package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/archive/upload"
)

// serversWait is how long the system account waits for the answer of a further server.
const serversWait = 5 * time.Second

// LeftOut returns the accounts of the source that have streams, and that none of the options connects to. system is a connection of the
// source's system account. LeftOut gives each of the options the name of its account.
func LeftOut(ctx context.Context, system *nats.Conn, accounts []*Options) ([]string, error) {
	var own struct{ Domain string }
	if err := accounts[0].sourceAPI().call(ctx, "INFO", struct{}{}, &own); err != nil {
		return nil, fmt.Errorf("ask for the domain of the source: %w", err)
	}
	names, err := accountsWithStreams(ctx, system, own.Domain)
	if err != nil {
		return nil, fmt.Errorf("list the accounts of the source, which needs a user of its system account: %w", err)
	}

	missing := maps.Clone(names)
	for _, o := range accounts {
		id, err := accountOf(ctx, system, o.From)
		if err != nil {
			return nil, o.wrap(fmt.Errorf("ask for the account of the user: %w", err))
		}
		o.Account = cmp.Or(names[id], id)
		delete(missing, id)
	}
	return slices.Sorted(maps.Values(missing)), nil
}

// accountsWithStreams returns their names by their ids. It asks all servers of a domain, since each knows only its own replicas.
func accountsWithStreams(ctx context.Context, system *nats.Conn, domain string) (map[string]string, error) {
	sub, err := system.SubscribeSync(system.NewInbox())
	if err != nil {
		return nil, err
	}
	defer func() { _ = sub.Unsubscribe() }() // it fails only without a connection
	if err := system.PublishRequest("$SYS.REQ.SERVER.PING.JSZ", sub.Subject, []byte(`{"accounts":true,"streams":true,"limit":1000000}`)); err != nil {
		return nil, err
	}

	names := map[string]string{}
	for answered, servers := 0, 1; answered < servers && ctx.Err() == nil; {
		m, err := sub.NextMsg(serversWait)
		if err != nil {
			return nil, fmt.Errorf("%d of %d servers have answered: %w", answered, servers, err)
		}
		var answer struct{ Data jsz }
		if err := upload.Decode(m.Data, &answer); err != nil {
			return nil, err
		}
		if answer.Data.Disabled || answer.Data.Config.Domain != domain {
			continue
		}

		answered++
		servers = max(servers, answer.Data.servers())
		for _, a := range answer.Data.Accounts {
			if len(a.Streams) > 0 {
				names[a.ID] = a.Name
			}
		}
	}
	return names, ctx.Err()
}

// jsz is what accountsWithStreams needs of that document.
type jsz struct {
	Disabled bool
	Config   struct{ Domain string }
	Meta     struct {
		Size     int `json:"cluster_size"`
		Replicas []struct{}
	} `json:"meta_cluster"`
	Accounts []struct {
		ID, Name string
		Streams  []struct{} `json:"stream_detail"`
	} `json:"account_details"`
}

// servers returns the size of the cluster. Weir's cluster_size leaves out the servers that have no vote in the catalog, but each of its
// servers lists all the others as replicas.
func (j *jsz) servers() int { return max(j.Meta.Size, len(j.Meta.Replicas)+1) }

// accountOf returns the id of a connection's account. Before 2.10, only the system account can ask for it.
func accountOf(ctx context.Context, system, nc *nats.Conn) (string, error) {
	cid, err := nc.GetClientID()
	if err != nil {
		return "", err
	}

	var answer struct {
		Data struct{ Connections []struct{ Account string } }
	}
	server := api{nc: system, prefix: "$SYS.REQ.SERVER." + nc.ConnectedServerId()}
	if err := server.call(ctx, "CONNZ", map[string]any{"cid": cid, "auth": true}, &answer); err != nil {
		return "", err
	}
	if len(answer.Data.Connections) != 1 {
		return "", errors.New("the server does not list its connection")
	}
	return cmp.Or(answer.Data.Connections[0].Account, "$G"), nil
}
