package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// containers breaks servers through a container engine.
type containers struct {
	engine string
	names  map[string]string
}

func newContainers(o Options, servers []Server) (platform, error) {
	c := &containers{o.Engine, o.Containers}
	for _, s := range servers {
		if c.names[s.Name] == "" {
			return nil, fmt.Errorf("server %s has no container: add --container %[1]s=NAME", s.Name)
		}
		if _, err := c.networks(s); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *containers) kill(s Server) (Heal, error)  { return c.toggle(s, "kill", "start") }
func (c *containers) pause(s Server) (Heal, error) { return c.toggle(s, "pause", "unpause") }

func (c *containers) toggle(s Server, do, undo string) (Heal, error) {
	return func() error { return run(c.engine, undo, c.names[s.Name]) }, run(c.engine, do, c.names[s.Name])
}

// endpoint holds the settings that a container loses when it leaves a network.
type endpoint struct {
	Aliases    []string
	IPAMConfig struct{ IPv4Address, IPv6Address string }
}

func (c *containers) networks(s Server) (map[string]endpoint, error) {
	out, err := output(c.engine, "inspect", "--format", "{{json .NetworkSettings.Networks}}", c.names[s.Name])
	if err != nil {
		return nil, err
	}
	var networks map[string]endpoint
	if err := json.Unmarshal(out, &networks); err != nil {
		return nil, fmt.Errorf("read the networks of container %s: %w", c.names[s.Name], err)
	}
	return networks, nil
}

// partition takes the container off all its networks, which cuts off its clients too.
func (c *containers) partition(s Server) (Heal, error) {
	networks, err := c.networks(s)
	if err != nil {
		return nil, err
	}
	var left []string
	heal := func() (err error) {
		for _, network := range left {
			err = errors.Join(err, run(c.engine, append(networks[network].connectArgs(), network, c.names[s.Name])...))
		}
		return err
	}
	for _, network := range slices.Sorted(maps.Keys(networks)) {
		if err := run(c.engine, "network", "disconnect", network, c.names[s.Name]); err != nil {
			return nil, errors.Join(err, heal())
		}
		left = append(left, network)
	}
	return heal, nil
}

func (e endpoint) connectArgs() []string {
	args := []string{"network", "connect"}
	for _, alias := range e.Aliases {
		args = append(args, "--alias", alias)
	}
	if ip := e.IPAMConfig.IPv4Address; ip != "" {
		args = append(args, "--ip", ip)
	}
	if ip := e.IPAMConfig.IPv6Address; ip != "" {
		args = append(args, "--ip6", ip)
	}
	return args
}
