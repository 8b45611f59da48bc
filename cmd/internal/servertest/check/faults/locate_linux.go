package faults

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// tcpListen is the state of a listening socket in /proc/net/tcp.
const tcpListen = 10

// errNotListening means that no socket listens at the address of a server.
var errNotListening = errors.New("nothing listens there")

// process is a running server.
type process struct {
	procfs.Proc
	clientPort uint64
	sockets    procfs.NetTCP
}

// locate finds the process that listens at the address of a server.
func locate(s Server) (*process, error) {
	address, err := net.ResolveTCPAddr("tcp", s.Address)
	if err != nil {
		return nil, err
	}
	if !isLocal(address.IP) {
		return nil, errors.New("it runs on another machine")
	}
	sockets, err := tcpSockets()
	if err != nil {
		return nil, err
	}
	for _, socket := range sockets {
		if socket.St == tcpListen && socket.LocalPort == uint64(address.Port) && (socket.LocalAddr.IsUnspecified() || socket.LocalAddr.Equal(address.IP)) {
			return owner(socket.Inode, socket.LocalPort, sockets)
		}
	}
	return nil, errNotListening
}

// owner finds the process that holds the listening socket with the given inode.
func owner(inode, port uint64, sockets procfs.NetTCP) (*process, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	link := func(inode uint64) string { return fmt.Sprintf("socket:[%d]", inode) }
	for _, proc := range all {
		files, err := proc.FileDescriptorTargets()
		if err != nil || !slices.Contains(files, link(inode)) {
			continue
		}
		// The port may belong to a tunnel, a load balancer or a container engine, which must not be harmed.
		program, err := proc.Executable()
		if name := filepath.Base(program); err != nil || !strings.Contains(name, "nats") && !strings.Contains(name, "weir") {
			return nil, fmt.Errorf("the port belongs to %s (pid %d), which is not named like a NATS server", program, proc.PID)
		}
		p := &process{Proc: proc, clientPort: port}
		for _, socket := range sockets {
			if slices.Contains(files, link(socket.Inode)) {
				p.sockets = append(p.sockets, socket)
			}
		}
		return p, nil
	}
	return nil, errors.New("its process belongs to another user")
}

func tcpSockets() (procfs.NetTCP, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 The suggested netlink interface is faster, which does not matter once per fault.
	v4, err := proc.NetTCP()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 See above.
	v6, err := proc.NetTCP6()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return append(v4, v6...), nil
}

func isLocal(ip net.IP) bool {
	own, _ := net.InterfaceAddrs() // Without the list only loopback counts as local.
	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}
