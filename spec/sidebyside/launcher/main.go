// Launcher runs nats-server for package weir/spec/natsserver, which tests use instead of starting this program themselves.
//
//	launcher serve      start a server
//	launcher check      only check the configuration
//	launcher members    print the JSON members of the documents for monitoring
//
// For serve and check, the first JSON value on the standard input is a natsserver.Options. Each further value reloads the configuration.
// The launcher answers each value with a natsserver.Reply, and shuts the server down at the end of the input.
//
// The binary of nats-server is controlled by signals instead. Those report no result, do not exist on Windows, and are never sent by a
// test that has crashed.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"reflect"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"weir/spec/jsonfields"
	"weir/spec/natsserver"
)

// patience only ends a start that hangs.
const patience = 2 * time.Minute

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: launcher serve|check|members")
	}
	switch mode := os.Args[1]; mode {
	case "serve", "check":
		run(mode == "serve")
	case "members":
		write(members())
	default:
		log.Fatalf("there is no mode %q; choose serve, check or members", mode)
	}
}

func run(serve bool) {
	requests := json.NewDecoder(os.Stdin)
	var o natsserver.Options
	if err := requests.Decode(&o); err != nil {
		log.Fatalf("read the options: %v", err)
	}

	s, err := configure(o)
	if err != nil {
		write(natsserver.Reply{Error: err.Error()})
		return
	}
	if !serve {
		write(natsserver.Reply{})
		return
	}

	s.ConfigureLogger()
	s.Start()
	if !s.ReadyForConnections(patience) {
		log.Fatal("the server does not get ready; Options.LogFile shows why")
	}
	ports := portsOf(s)
	write(natsserver.Reply{Ports: ports})

	for {
		if err := requests.Decode(new(string)); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			log.Fatalf("read a request: %v", err)
		}

		reply := natsserver.Reply{Ports: ports}
		if err := s.Reload(); err != nil {
			reply.Error = err.Error()
		}
		write(reply)
	}
	s.Shutdown()
	s.WaitForShutdown()
}

func configure(o natsserver.Options) (s *server.Server, err error) {
	options := &server.Options{}
	if o.File != "" {
		options, err = server.ProcessConfigFile(o.File)
	} else if o.Config != "" {
		err = options.ProcessConfigString(o.Config)
	}
	if err != nil {
		return nil, err
	}

	options.Host, options.Port, options.NoSigs = "127.0.0.1", server.RANDOM_PORT, true
	options.HTTPPort = 0
	if o.Monitor {
		options.HTTPHost, options.HTTPPort = "127.0.0.1", server.RANDOM_PORT
	}
	if o.StoreDir != "" {
		options.StoreDir = o.StoreDir
	}
	options.JetStream = options.JetStream || o.JetStream
	options.LogFile, options.NoLog = o.LogFile, o.LogFile == ""
	return server.NewServer(options)
}

func portsOf(s *server.Server) natsserver.Ports {
	varz, err := s.Varz(nil)
	if err != nil {
		log.Fatalf("ask the server for its ports: %v", err)
	}
	ports := natsserver.Ports{Client: varz.Port, WebSocket: varz.Websocket.Port, LeafNode: varz.LeafNode.Port, MQTT: varz.MQTT.Port}
	if address := s.MonitorAddr(); address != nil {
		ports.Monitor = address.Port
	}
	return ports
}

func members() map[string][]string {
	byType := map[string][]string{}
	for _, document := range []any{
		server.Varz{}, server.Connz{}, server.Routez{}, server.Subsz{}, server.Gatewayz{}, server.Leafz{}, server.AccountStatz{},
		server.Accountz{}, server.JSInfo{}, server.HealthStatus{}, server.ServerStats{},
	} {
		byType[reflect.TypeOf(document).Name()] = jsonfields.Of(document)
	}
	return byType
}

func write(value any) {
	if err := json.NewEncoder(os.Stdout).Encode(value); err != nil {
		log.Fatalf("write a reply: %v", err)
	}
}
