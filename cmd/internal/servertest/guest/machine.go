//go:build linux

package main

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"weir/cmd/internal/servertest/testbed"
)

// patience ends a wait that hangs. An emulator on a busy host is very slow.
const patience = 10 * time.Minute

// What a guest can run as process 1.
const (
	agentAlone  = "/bin/sh /host/agent"
	withSystemd = "/sbin/init --unit=agent.service"
)

// The kernels that scripts/build provides: those of Debian 12 and of Debian 13.
const (
	olderLinux = "6.1"
	newerLinux = "6.12"
)

// machine is a guest. Each boot has a new root; only its disks last. It can reach no address outside itself.
type machine struct {
	dir     string
	kernel  string
	process string  // agentAlone or withSystemd
	disks   []*disk // /dev/vdc and the following

	// url leads to port 4222 of the running guest.
	url      string
	qemu     *exec.Cmd
	commands io.Writer
	answers  *bufio.Scanner
}

// newMachine returns a guest that is switched off. It finds the files, as for packFiles, in /host. The flag -linux overrides kernel.
func newMachine(dir, kernel, process string, files map[string]string) (*machine, error) {
	m := &machine{dir: dir, kernel: cmp.Or(*linux, kernel), process: process}
	return m, packFiles(filepath.Join(dir, "host.img"), files)
}

// boot starts the guest and waits until it takes commands. The caller calls off, also after an error.
func (m *machine) boot() error {
	free, err := testbed.FreeAddresses(1, 0)
	if err != nil {
		return err
	}
	m.url = "nats://" + free[0].Client

	qemu := exec.Command("qemu-system-x86_64", m.arguments(free[0].Client)...)
	qemu.Stderr, qemu.SysProcAttr = os.Stderr, testbed.OwnProcessGroup()
	if m.commands, err = qemu.StdinPipe(); err != nil {
		return err
	}
	answers, err := qemu.StdoutPipe()
	if err != nil {
		return err
	}
	if err := qemu.Start(); err != nil {
		return err
	}

	m.qemu, m.answers = qemu, bufio.NewScanner(answers)
	_, err = m.await("boot")
	return err
}

func (m *machine) arguments(forwarded string) []string {
	// With -icount the guest's clock counts instructions, so that its timeouts do not depend on the load of the host.
	args := strings.Fields("-nodefaults -no-reboot -display none -m 1024 -accel tcg -icount 0 -cpu Westmere")

	const quickBoot = "quiet mitigations=off cryptomgr.notests init_on_alloc=0 norandmaps noapictimer no_timer_check tsc=reliable"
	args = append(args,
		"-kernel", filepath.Join(*guestDir, "kernel-"+m.kernel), "-initrd", filepath.Join(*guestDir, "initrd-"+m.kernel),
		"-append", "console=ttyS0 panic=-1 "+quickBoot+" -- "+m.process,
		"-serial", "file:"+filepath.Join(m.dir, "kernel.log"), "-serial", "stdio",
		"-netdev", "user,id=net,restrict=on,hostfwd=tcp:"+forwarded+"-:4222", "-device", "virtio-net-pci,netdev=net,romfile=",
		"-device", "virtio-rng-pci",
	)

	const drive = "if=virtio,format=raw,werror=report,file="
	args = append(args, "-drive", drive+filepath.Join(*guestDir, "root.img")+",snapshot=on")
	args = append(args, "-drive", drive+filepath.Join(m.dir, "host.img")+",readonly=on")
	for _, d := range m.disks {
		args = append(args, "-drive", drive+"nbd:unix:"+d.listener.Addr().String()+",discard=unmap")
	}
	return args
}

// run runs a line of shell in the guest and returns its output. An exit code other than 0 is an error.
func (m *machine) run(format string, args ...any) (string, error) {
	line := fmt.Sprintf(format, args...)
	if _, err := fmt.Fprintln(m.commands, line); err != nil {
		return "", fmt.Errorf("%s: %w", line, err)
	}
	return m.await(line)
}

// await reads up to the agent's next exit code.
func (m *machine) await(what string) (string, error) {
	process := m.qemu.Process
	watchdog := time.AfterFunc(patience, func() { _ = process.Kill() }) // It may have ended already.
	defer watchdog.Stop()

	var out strings.Builder
	for m.answers.Scan() {
		watchdog.Reset(patience)
		switch code, ended := strings.CutPrefix(m.answers.Text(), "agent: exit "); {
		case !ended:
			fmt.Fprintln(&out, m.answers.Text())
		case code == "0":
			return strings.TrimSpace(out.String()), nil
		default:
			return "", fmt.Errorf("%s: exit code %s\n%s", what, code, &out)
		}
	}
	return "", fmt.Errorf("%s: the guest has ended, or was silent for %v\n%s", what, patience, &out)
}

// off ends the guest without warning it.
func (m *machine) off() {
	if m.qemu != nil {
		_ = m.qemu.Process.Kill() // It may have ended already.
		_ = m.qemu.Wait()         // It reports the kill.
		m.qemu = nil
	}
}
