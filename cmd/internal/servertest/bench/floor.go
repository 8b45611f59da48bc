//go:build unix

package bench

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"weir/disk/osfs"
)

// The tail of a durable server's latency is often that of the machine: a disk stalls, or a hypervisor stops a guest that syncs a lot. The
// floor shows that share. It is the latency of a bare server, which only reads bytes, writes them to a file, syncs and sends them back.

// floorLatencies sends count messages through the bare server at the rate of driveDelivery, and returns the latency of each.
func floorLatencies(dir string, count int) ([]time.Duration, error) {
	log, err := createFilled(filepath.Join(dir, "floor"), bareFill)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	client, server, err := loopbackPair()
	if err != nil {
		return nil, err
	}

	began := time.Now()
	ended := make(chan error, 2)
	go func() {
		defer server.Close() // after a failure, this ends the client
		ended <- echoDurably(server, log)
	}()
	go func() {
		ended <- sendSteadily(began, count, func(message []byte) error {
			_, err := client.Write(message)
			return err
		})
	}()

	latencies := make([]time.Duration, 0, count)
	echoes, message := bufio.NewReader(client), make([]byte, payloadSize)
	for len(latencies) < count {
		if _, err = io.ReadFull(echoes, message); err != nil {
			break
		}
		latencies = append(latencies, latencyOf(message, began))
	}
	return latencies, errors.Join(err, client.Close(), <-ended, <-ended)
}

// echoDurably is the bare server. All bytes that arrive during one sync share the next.
func echoDurably(conn net.Conn, log *os.File) error {
	buffer := make([]byte, 64<<10)
	for offset := 0; ; {
		n, err := conn.Read(buffer)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if _, err := log.WriteAt(buffer[:n], int64(offset)); err != nil {
			return err
		}
		if err := osfs.Datasync(log); err != nil {
			return err
		}
		if _, err := conn.Write(buffer[:n]); err != nil {
			return err
		}
		offset = (offset + n) % (bareFill - len(buffer))
	}
}

// loopbackPair returns the two ends of a TCP connection.
func loopbackPair() (client, server net.Conn, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer listener.Close()
	if client, err = net.Dial("tcp", listener.Addr().String()); err != nil {
		return nil, nil, err
	}
	if server, err = listener.Accept(); err != nil {
		return nil, nil, errors.Join(err, client.Close())
	}
	return client, server, nil
}
