//go:build unix

package bench

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// divideProcessors gives the first n of the allowed processors to the servers, and the others to the clients. If none are left, the clients
// share them all. The results are lists for taskset.
func divideProcessors(allowed []uint64, n int) (servers, clients string, err error) {
	if n < 1 || n > len(allowed) {
		return "", "", fmt.Errorf("--processors %d is not possible: Linux offers this process %d processors", n, len(allowed))
	}
	var names []string
	for _, processor := range allowed {
		names = append(names, strconv.FormatUint(processor, 10))
	}
	return strings.Join(names[:n], ","), strings.Join(names[n%len(names):], ","), nil
}

// pinProcessors moves this process to the processors of the clients for good. It returns the words to put before the command of a server.
func pinProcessors(o *Options) (launcher []string, err error) {
	if o.Processors == 0 {
		return nil, nil
	}
	servers, clients, err := divideProcessors(readProc(os.Getpid(), procfs.Proc.NewStatus).CpusAllowedList, o.Processors)
	if err != nil {
		return nil, err
	}
	if out, err := exec.Command("taskset", "-a", "-p", "-c", clients, strconv.Itoa(os.Getpid())).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("--processors needs the program taskset of util-linux: %w: %s", err, out)
	}
	fmt.Fprintf(o.Progress, "the servers run on the processors %s, and the clients on %s\n", servers, clients)
	return []string{"taskset", "-c", servers}, nil
}
