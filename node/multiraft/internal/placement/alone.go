package placement

import (
	"fmt"

	"weir/node/replica"
)

// CheckAlone returns an error if a group of a standalone server has other voters, for which it would wait forever.
func CheckAlone(members []replica.Member) error {
	if others := len(members) - 1; others > 0 {
		return fmt.Errorf("the data directory belongs to a cluster, in which %d other servers have replicas: start with the cluster in the "+
			"configuration, and remove the others there (nats server cluster peer-remove) first", others)
	}
	return nil
}
