//go:build linux

package main

import (
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

// underSystemd runs scripts/systemd with the package.
func underSystemd(dir string) error {
	m, err := newMachine(dir, olderLinux, withSystemd, map[string]string{"weir.deb": *deb})
	if err != nil {
		return err
	}
	defer m.off()
	if err := m.boot(); err != nil {
		return err
	}

	out, err := m.run("bash /host/systemd")
	log.Print(out)
	return err
}

// inDocker builds the image, and kills its container after it has taken more data than it has memory.
func inDocker(dir string) error {
	tree := filepath.Join(dir, "image")
	if _, err := onHost("deploy/image/tree", *weir, tree); err != nil {
		return err
	}
	m, err := newMachine(dir, olderLinux, withSystemd, map[string]string{"image": tree, "Dockerfile": "Dockerfile"})
	if err != nil {
		return err
	}
	defer m.off()
	if err := m.boot(); err != nil {
		return err
	}
	if _, err := m.run(". /host/docker; build; create"); err != nil {
		return err
	}

	// Many streams put off their checkpoints, and so leave a long log to recover.
	flows := usualFlows()
	for i := range 10 {
		flows = append(flows, flow{jetstream.StreamConfig{Name: fmt.Sprint("BULK", i), MaxMsgs: 10}, 3, 128_000, 1})
	}
	c, err := newClients(m, flows, 1)
	if err != nil {
		return err
	}
	err = c.during(func() error {
		loadErr := c.await(8000, nil)
		_, err := m.run(". /host/docker; crash")
		return errors.Join(loadErr, err)
	})
	if err != nil {
		return err
	}

	if _, err := m.run(". /host/docker; start"); err != nil {
		return err
	}
	result, err := c.verify()
	if err != nil {
		return err
	}
	log.Printf("docker kill: %v", result)
	_, err = m.run(". /host/docker; stop; other_names")
	return err
}

// hashLine finds a seed and the hash of its run in the output of weir sim --hash.
var hashLine = regexp.MustCompile(`(?m)^[0-9]+ [0-9a-f]+$`)

// compareHashes checks that seeds give the same runs on amd64 and on an emulated arm64.
func compareHashes(string) error {
	for _, nodes := range []string{"1", "3"} {
		var hashes [2][]string
		for i, program := range [][]string{{*weir}, {"qemu-aarch64", "-cpu", "neoverse-n1", *weirARM}} {
			out, err := onHost(append(program, "sim", "--hash", "--nodes", nodes, "--seeds", fmt.Sprint(*seeds))...)
			if err != nil {
				return err
			}
			hashes[i] = hashLine.FindAllString(out, -1)
			slices.Sort(hashes[i])
		}

		if len(hashes[0]) != *seeds || !slices.Equal(hashes[0], hashes[1]) {
			return fmt.Errorf("--nodes %s: want %d equal hashes; amd64 has %q, arm64 %q", nodes, *seeds, hashes[0], hashes[1])
		}
		log.Printf("--nodes %s: %d equal hashes", nodes, *seeds)
	}
	return nil
}
