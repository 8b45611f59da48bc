package peers

// congestedBytes is the level above which publishers are paused. Deliveries stop at WindowBytes, so they alone pause nobody.
const congestedBytes = WindowBytes / 2 * 3

// Congestion implements backpressure.Queue for the messages under way to the server. Nobody waits for a server that has fallen silent.
func (p *Peer) Congestion() (excess int, drained uint64) {
	if p.ended || p.Silent {
		return 0, p.flow.taken
	}
	return int(p.flow.underWay()) - congestedBytes, p.flow.taken
}
