package serve

import (
	"os"
	"time"

	"weir/node/host"
)

// cpuLimitEach is how often the CPU limit is read again. Kubernetes can change it while a container runs.
const cpuLimitEach = time.Minute

// followCPULimit keeps the number of processors in use at the container's limit until end is closed, unless the operator has chosen one.
func followCPULimit(end <-chan struct{}) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	each := time.NewTicker(cpuLimitEach)
	defer each.Stop()
	for {
		select {
		case <-each.C:
			host.RenewProcessors()
		case <-end:
			return
		}
	}
}
