//go:build linux

package main

import (
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"weir/disk/cryptfs"
)

// setup says what runs in a guest. Each server has a disk of its own, and a replica of each stream.
type setup struct {
	binary, kernel           string
	fileSystem, mountOptions string
	storage                  string // "plain" or "encrypted"
	servers                  int
}

func (s setup) String() string { return fmt.Sprintf("%s-%s-%d", s.fileSystem, s.storage, s.servers) }

// chosenSetups returns the setups with those numbers of servers that the command line selects.
func chosenSetups(kernel string, sizes ...int) (chosen []setup) {
	for _, servers := range sizes {
		for _, storage := range []string{"plain", "encrypted"} {
			for _, fileSystem := range []string{"ext4", "xfs"} {
				if s := (setup{*weir, kernel, fileSystem, "defaults", storage, servers}); strings.Contains(s.String(), *only) {
					chosen = append(chosen, s)
				}
			}
		}
	}
	return chosen
}

// fault breaks the running servers of a trial, and says how. It leaves a running guest without servers, whose disks are not mounted.
type fault func(t *trial, round int) (string, error)

// campaign divides a number of faults among the setups.
func campaign(dir string, setups []setup, faults int, inject fault) error {
	if len(setups) == 0 || faults < 1 {
		return fmt.Errorf("nothing to do: %d faults, and %d setups match %q", faults, len(setups), *only)
	}
	setups = setups[:min(faults, len(setups))]

	tallies, errs := make([]tally, len(setups)), make([]error, len(setups))
	slots := make(chan struct{}, *parallel)
	var running sync.WaitGroup
	for i, s := range setups {
		slots <- struct{}{}
		running.Go(func() {
			rounds := (faults + len(setups) - 1 - i) / len(setups)
			tallies[i], errs[i] = runTrial(filepath.Join(dir, s.String()), s, rounds, inject)
			if errs[i] != nil {
				log.Printf("%v has failed; the reason follows when all setups have ended", s)
			}
			<-slots
		})
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}

	var sum tally
	for _, t := range tallies {
		sum = tally{sum.acknowledged + t.acknowledged, sum.lost + t.lost, append(sum.undecided, t.undecided...)}
	}
	log.Printf("%d faults: %v", faults, sum)
	return nil
}

// controls proves that a power cut takes both caches. nats-server by default leaves messages in that of the kernel, and a file system
// without barriers leaves them in that of the disk.
func controls(dir string) error {
	for i, s := range []setup{{*reference, olderLinux, "ext4", "defaults", "plain", 1}, {*weir, olderLinux, "ext4", "barrier=0", "plain", 1}} {
		name := filepath.Base(s.binary) + ", mounted with " + s.mountOptions
		result, err := runTrial(filepath.Join(dir, fmt.Sprint(i)), s, 1, (*trial).cutPower)
		if !errors.Is(err, errBroken) || result.lost == 0 {
			return errors.Join(fmt.Errorf("%s: the expected loss was not seen", name), err)
		}
		log.Printf("%s: %v, as expected", name, result)
	}
	return nil
}

// trial is a series of faults on one set of disks.
type trial struct {
	setup   setup
	power   supply
	machine *machine
	clients *clients
}

// runTrial ends at the first round whose verdict is bad. The start that verifies one round also serves the next.
func runTrial(dir string, s setup, rounds int, inject fault) (result tally, err error) {
	t := &trial{setup: s}
	keys := dir + ".keys"
	if err := writeKeyring(keys); err != nil {
		return result, err
	}
	if t.machine, err = newMachine(dir, s.kernel, agentAlone, map[string]string{"server": s.binary, "keys": keys}); err != nil {
		return result, err
	}
	defer func() { err = t.end(err) }()
	if err := t.begin(); err != nil {
		return result, err
	}

	for round := range rounds {
		what, err := inject(t, round)
		if err != nil {
			return result, err
		}

		// A server that is not healthy may still tell what it has lost.
		_, startErr := t.servers("attach; start")
		result, err = t.clients.verify()
		if err := errors.Join(startErr, err); err != nil {
			return result, fmt.Errorf("%s: %w", what, err)
		}
		log.Printf("%v, %d of %d: %s; %v", s, round+1, rounds, what, result)
	}
	return result, nil
}

// passphrase is the key of the encrypted setups.
const passphrase = "the-key-of-a-guest-that-keeps-no-secrets"

// writeKeyring writes the key file with which encrypted directories begin. It takes one iteration of PBKDF2 to open: under emulation, the
// usual number would take most of the time of a trial.
func writeKeyring(file string) error {
	var ring cryptfs.Keyring
	ring.AddKey([32]byte{1})
	sealed, err := ring.Seal(passphrase, 1, [32]byte{2})
	if err != nil {
		return err
	}
	return os.WriteFile(file, sealed, 0o600)
}

// servers calls functions of scripts/servers.
func (t *trial) servers(calls string) (string, error) {
	s := t.setup
	return t.machine.run("fs=%s options=%s storage=%s key=%s count=%d; . /host/servers; %s",
		s.fileSystem, s.mountOptions, s.storage, passphrase, s.servers, calls)
}

func (t *trial) begin() (err error) {
	for i := range t.setup.servers {
		d, err := newDisk(filepath.Join(t.machine.dir, fmt.Sprint("disk", i+1)), &t.power)
		if err != nil {
			return err
		}
		t.machine.disks = append(t.machine.disks, d)
	}
	if err := t.machine.boot(); err != nil {
		return err
	}
	if _, err := t.servers("format; attach; provide_keys; start"); err != nil {
		return err
	}

	t.clients, err = newClients(t.machine, usualFlows(), t.setup.servers)
	return err
}

// end releases the machine, and adds the servers' logs to an error.
func (t *trial) end(err error) error {
	if err != nil && t.machine.qemu != nil {
		logs, logsErr := t.servers("complaints")
		err = errors.Join(fmt.Errorf("%v: %w\n%s", t.setup, err, logs), logsErr)
	}

	t.machine.off()
	for _, d := range t.machine.disks {
		err = errors.Join(err, d.close())
	}
	return err
}

// cutPower cuts the power of all servers at once, under load, and in the middle of a flush if there is one.
func (t *trial) cutPower(round int) (string, error) {
	err := t.clients.during(func() error {
		if err := t.clients.await(200+rand.N(1000), nil); err != nil {
			return err
		}
		t.power.failing.Store(true)
		if err := t.clients.await(2000, t.power.off.Load); err != nil {
			return err
		}

		// The processor outlasts the disks, so that an acknowledgement which does not wait for them reaches its client.
		t.power.off.Store(true)
		time.Sleep(500 * time.Millisecond)
		t.machine.off()
		return nil
	})
	if err != nil {
		return "", err
	}

	survival := []float64{0, 0.5, 0.95}
	dropped := 0
	for _, d := range t.machine.disks {
		dropped += d.loseCache(survival[round%len(survival)])
	}
	t.power.failing.Store(false)
	t.power.off.Store(false)
	return fmt.Sprintf("power cut, %d unflushed bytes dropped", dropped), t.machine.boot()
}

// failWrite fails one write to a checkpoint, the log or a message block, and mostly restarts that server. Linux still has the page that was not
// written, and takes it for clean. After more messages, a kill and an unmount show whether the server has relied on it.
func (t *trial) failWrite(round int) (string, error) {
	suffixes := []string{"ckpt", "seg", "blk"}
	suffix, server := suffixes[round%len(suffixes)], 1+rand.N(t.setup.servers)
	signal := []string{"TERM", "KILL"}[rand.N(2)]
	stop, remedy := fmt.Sprintf("stop %s %d", signal, server), "SIG"+signal
	if secondTurn := round/len(suffixes)%2 == 1; secondTurn && suffix != "seg" {
		stop, remedy = "true", "no restart" // only a failed log needs one
	}

	if err := t.loadUntilWriteFails(server, suffix); err != nil {
		return "", err
	}
	if _, err := t.servers("sleep 1; " + stop + "; start"); err != nil {
		return "", err
	}

	// A hole in the log matters only until the next checkpoint, and any other hole only from then on.
	messages := 2000
	if suffix == "seg" {
		messages = 50
	}
	if err := t.clients.load(messages); err != nil {
		return "", err
	}
	_, err := t.servers("stop KILL $all; detach")
	return fmt.Sprintf("failed write to a .%s file of server %d, %s", suffix, server, remedy), err
}

func (t *trial) loadUntilWriteFails(server int, suffix string) error {
	d := t.machine.disks[server-1]
	before := d.failed.Load()
	hasFailed := func() bool { return d.failed.Load() > before }

	// Files come and go, so their places are looked up again now and then.
	const attempts = 40
	for range attempts {
		extents, err := t.extents(server, suffix)
		if err != nil {
			return err
		}
		d.failOnce(extents)
		err = t.clients.during(func() error { return t.clients.await(500, hasFailed) })
		d.failOnce(nil)
		if err != nil || hasFailed() {
			return err
		}
	}
	return fmt.Errorf("server %d never writes to a .%s file that it has", server, suffix)
}

// extents returns where a server's files with a suffix lie on its disk.
func (t *trial) extents(server int, suffix string) (extents []extent, err error) {
	out, err := t.servers(fmt.Sprintf("sectors %d %s", server, suffix))
	for line := range strings.Lines(out) {
		var first, last int
		if _, err := fmt.Sscan(line, &first, &last); err != nil {
			return nil, fmt.Errorf("%q is no range of sectors: %w", line, err)
		}
		extents = append(extents, extent{first * sectorBytes, (last + 1) * sectorBytes})
	}
	return extents, err
}
