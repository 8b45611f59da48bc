package faults

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// processes breaks servers that run on this machine. They are located anew for each fault, as a restart changes the pid.
type processes []Server

func newProcesses(o Options, servers []Server) (platform, error) {
	for _, s := range servers {
		if _, err := locate(s); err != nil {
			return nil, fmt.Errorf("find the process of server %s at %s: %w; use --container, or --fault and --heal", s.Name, s.Address, err)
		}
	}
	if o.Partition {
		if err := run("nft", "list", "tables"); err != nil {
			return nil, fmt.Errorf("--partition needs root and the nft command of nftables: %w", err)
		}
	}
	return processes(servers), nil
}

func (processes) pause(s Server) (Heal, error) {
	p, err := locate(s)
	if err != nil {
		return nil, err
	}
	return func() error { return syscall.Kill(p.PID, syscall.SIGCONT) }, syscall.Kill(p.PID, syscall.SIGSTOP)
}

func (processes) kill(s Server) (Heal, error) {
	p, err := locate(s)
	if err != nil {
		return nil, err
	}
	return p.kill(s)
}

// kill kills the process of a server. The result starts it again.
func (p *process) kill(s Server) (Heal, error) {
	command, err := p.command()
	if err != nil {
		return nil, fmt.Errorf("it could not be started again: %w", err)
	}
	logName, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/2", p.PID)) // Without it the output is discarded.
	if err := syscall.Kill(p.PID, syscall.SIGKILL); err != nil {
		return nil, err
	}
	return func() error {
		if err := await(p.gone); err != nil {
			return err
		}
		if _, err := locate(s); !errors.Is(err, errNotListening) {
			return err // A supervisor has restarted it.
		}
		if log, err := os.OpenFile(logName, os.O_WRONLY|os.O_APPEND|syscall.O_NOFOLLOW|syscall.O_NOCTTY, 0); err == nil {
			defer log.Close()
			command.Stdout, command.Stderr = log, log
		}
		if err := command.Start(); err != nil {
			return err
		}
		go func() { _ = command.Wait() }() // Reap it after the next kill.
		return await(func() error {
			_, err := locate(s)
			return err
		})
	}, nil
}

// gone returns an error while a thread of the process is alive, and may hold its ports and locks.
func (p *process) gone() error {
	if stat, err := p.Stat(); err == nil && (stat.State != "Z" || stat.NumThreads > 1) {
		return fmt.Errorf("process %d does not end", p.PID)
	}
	return nil
}

// await polls until check succeeds or commandMax is over.
func await(check func() error) error {
	for end := time.Now().Add(commandMax); ; time.Sleep(100 * time.Millisecond) {
		if err := check(); err == nil || time.Now().After(end) {
			return err
		}
	}
}

// command returns a command that starts the process again: same program, arguments, environment, directory and user.
func (p *process) command() (*exec.Cmd, error) {
	program, programErr := p.Executable()
	_, statErr := os.Stat(program)
	args, argsErr := p.CmdLine()
	env, envErr := p.Environ()
	dir, dirErr := p.Cwd()
	status, statusErr := p.NewStatus()
	if err := errors.Join(programErr, statErr, argsErr, envErr, dirErr, statusErr); err != nil {
		return nil, err
	}
	// In a session of its own the server survives this process and its terminal.
	attributes := &syscall.SysProcAttr{Setsid: true}
	if uid := status.UIDs[1]; uid != uint64(os.Geteuid()) {
		attributes.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(status.GIDs[1])}
	}
	return &exec.Cmd{Path: program, Args: args, Env: append([]string{}, env...), Dir: dir, SysProcAttr: attributes}, nil
}

// partition drops the packets between a server and its peers, in an nftables table of its own. Clients still reach every server.
func (all processes) partition(s Server) (Heal, error) {
	var victim *process
	var peers []*process
	for _, other := range all {
		p, err := locate(other)
		switch {
		case err != nil:
			return nil, fmt.Errorf("find the process of server %s: %w", other.Name, err)
		case other == s:
			victim = p
		default:
			peers = append(peers, p)
		}
	}
	table := fmt.Sprintf("table inet weir_check_%d", os.Getpid())
	script := table + " { chain cut { type filter hook input priority 0; iif != lo accept; " + strings.Join(dropRules(victim, peers), " ") + " }; }"
	return func() error { return run("nft", "delete "+table) }, run("nft", script)
}

// dropRules cuts the connections between victim and peers. Local processes share an address, so a new connection does not reveal who
// opens it: none is allowed to any port of a server but its client port. The peers keep the connections that they have.
func dropRules(victim *process, peers []*process) (rules []string) {
	ofVictim := map[[2]uint64]bool{}
	for _, socket := range victim.sockets {
		ofVictim[[2]uint64{socket.LocalPort, socket.RemPort}] = true
	}
	for _, p := range append(peers, victim) {
		for _, socket := range p.sockets {
			if socket.St == tcpListen && socket.LocalPort != p.clientPort {
				rules = append(rules, fmt.Sprintf("tcp dport %d tcp flags & (syn|ack) == syn drop;", socket.LocalPort))
			} else if ofVictim[[2]uint64{socket.RemPort, socket.LocalPort}] {
				rules = append(rules, fmt.Sprintf("tcp sport %d tcp dport %d drop; tcp sport %[2]d tcp dport %[1]d drop;", socket.LocalPort, socket.RemPort))
			}
		}
	}
	return rules
}
