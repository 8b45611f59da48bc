package replica

// The backlogs from which publishers are slowed down, far below WaitingBytesMax. All requests to a stream wait behind its backlog, so it is
// only as large as throughput needs, and a disk takes more than a route.
const (
	congestedBytes     = 8 << 20
	soleCongestedBytes = 32 << 20
)

// Congestion implements backpressure.Queue for the commands that are accepted and not yet applied.
func (p *Proposals) Congestion() (excess int, drained uint64) {
	switch {
	case p.config.Load.bytes >= LoadBytesMax/2: // many groups fill the server together
		return p.bytes, p.resolvedBytes
	case p.members.soleVoter:
		return p.bytes - soleCongestedBytes, p.resolvedBytes
	}
	return p.bytes - congestedBytes, p.resolvedBytes
}
