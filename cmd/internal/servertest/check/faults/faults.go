// Package faults kills, pauses and partitions externally started NATS servers, in local processes or containers, and restores them
// afterwards.
package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// Options select faults.
type Options struct {
	// Kill, Pause and Partition enable the built-in faults.
	Kill, Pause, Partition bool
	// PowerCut enables a power failure of all servers, which must be local processes.
	PowerCut bool
	// Child, if not nil, is the only server.
	Child *Child
	// Containers maps the names of servers to their containers. If it is empty, the servers are local processes.
	Containers map[string]string
	// Engine is the program that manages the containers: docker, or one with the same commands.
	Engine string
	// Command and HealCommand are a further fault, as shell commands. $LEADER is the name of the server to break.
	Command, HealCommand string
}

// Server identifies a server.
type Server struct {
	// Name is its server_name, Address the IP address and port that clients connect to.
	Name, Address string
	// OnlyAppends says that the server is known not to be Weir, which allocates its log in advance and then overwrites it.
	OnlyAppends bool
}

// Heal undoes a fault.
type Heal func() error

const powerCutLabel = "power cut"

// Fault is one way to break a server.
type Fault struct {
	// Name is a verb, such as "kill".
	Name string
	// Flag is the flag that asks for the fault, or "" for a combination of two others.
	Flag string
	// Label is set if the name is too long for a timeline.
	Label string
	// Begin breaks the server.
	Begin func(Server) (Heal, error)
	// Caveat, if not empty, tells the reader of a result what this fault cannot show.
	Caveat string
}

// tailsCaveat is the caveat of cutTails.
const tailsCaveat = "The power cut removed only unsynced appends, and could not undo overwrites."

// platform implements the built-in faults.
type platform interface {
	kill(Server) (Heal, error)
	pause(Server) (Heal, error)
	partition(Server) (Heal, error)
}

// commandMax bounds the time of one external command.
const commandMax = time.Minute

// Prepare returns the selected faults. It fails, before anything is broken, if one of the servers cannot be located.
func Prepare(o Options, servers []Server) ([]Fault, error) {
	var faults []Fault
	if o.Command != "" {
		faults = append(faults, Fault{Name: "break", Flag: "--fault", Begin: func(s Server) (Heal, error) {
			return func() error { return shell(o.HealCommand, s) }, shell(o.Command, s)
		}})
	}
	if o.PowerCut && len(o.Containers) > 0 {
		return nil, errors.New("--power-cut works for processes on this machine, not with --container")
	}
	if !o.Kill && !o.Pause && !o.Partition && !o.PowerCut {
		return faults, nil
	}
	locate := newProcesses
	if len(o.Containers) > 0 {
		locate = newContainers
	}
	p, err := locate(o, servers)
	if err != nil {
		return nil, err
	}
	kill := p.kill
	if o.Child != nil {
		kill = o.Child.kill
	}
	if o.Kill {
		faults = append(faults, Fault{Name: "kill", Flag: "--kill", Begin: kill})
	}
	if o.Pause {
		faults = append(faults, Fault{Name: "pause", Flag: "--pause", Begin: p.pause})
	}
	if o.Partition {
		faults = append(faults, Fault{Name: "partition", Flag: "--partition", Begin: p.partition})
	}
	if o.PowerCut {
		cut := powerCutFault(o, servers)
		cut.Flag = "--power-cut"
		// Only a cut that leaves overwrites in place has a caveat. Weir would pass it without any fsync.
		if i := slices.IndexFunc(servers, func(s Server) bool { return !s.OnlyAppends }); i >= 0 && cut.Caveat != "" {
			return nil, untestableCut(o, servers[i])
		}
		faults = append(faults, cut)
	}
	if o.Pause && o.Partition && len(o.Containers) == 0 { // No client could ask a container that is cut off.
		faults = append(faults, Fault{Name: "pause and partition", Begin: func(s Server) (Heal, error) { return pauseCutOff(p, s) }})
	}
	return faults, nil
}

// untestableCut returns the error for a power cut that could not show whether a server calls fsync.
func untestableCut(o Options, s Server) error {
	const problem = "--power-cut cannot test server %s, which is Weir or does not say what it is: Weir overwrites its log, and "
	if o.Child != nil {
		return fmt.Errorf(problem+"this machine does not let the check see those writes; use a 64-bit Linux 5.5 or later", s.Name)
	}
	return fmt.Errorf(problem+"the check can undo overwrites only in a server that it has started; add --start and --start-dir", s.Name)
}

// powerCutFault returns the most severe power cut that is possible for the servers.
func powerCutFault(o Options, servers []Server) Fault {
	if o.Child != nil {
		return o.Child.powerCutFault()
	}
	return Fault{
		Name:   "cut the power of the cluster of",
		Label:  powerCutLabel,
		Begin:  func(Server) (Heal, error) { return powerCut(servers) },
		Caveat: tailsCaveat,
	}
}

// unawareFor is how long a server stays cut off after it has resumed.
const unawareFor = time.Second

// pauseCutOff pauses a server and lets it resume behind a partition. A leader then serves clients without knowing that it was replaced.
func pauseCutOff(p platform, s Server) (Heal, error) {
	resume, err := p.pause(s)
	if err != nil {
		return nil, err
	}
	reconnect, err := p.partition(s)
	if err != nil {
		return nil, errors.Join(err, resume())
	}
	return func() error {
		err := resume()
		time.Sleep(unawareFor)
		return errors.Join(err, reconnect())
	}, nil
}

// shell runs a command of the user. Its output is not captured, because it may start a server that outlives this process.
func shell(command string, s Server) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandMax)
	defer cancel()
	c := exec.CommandContext(ctx, "sh", "-c", command)
	c.Env, c.Stdout, c.Stderr = append(os.Environ(), "LEADER="+s.Name), os.Stderr, os.Stderr
	if err := c.Run(); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	return nil
}

// output runs a program and returns its standard output.
func output(program string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandMax)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, bytes.TrimSpace(exit.Stderr))
	}
	return out, err
}

// run runs a program and discards its standard output.
func run(program string, args ...string) error {
	_, err := output(program, args...)
	return err
}
