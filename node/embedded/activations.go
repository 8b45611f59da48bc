package embedded

import (
	"time"

	"weir/node/broker/exports"
)

// activationCheckInterval is how often activation tokens are checked. Their expiry has a resolution of one second.
const activationCheckInterval = time.Second

// expireActivations removes imports when their activation tokens expire, until end is closed.
func (p *process) expireActivations(end <-chan struct{}) {
	ticker := time.NewTicker(activationCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-end:
			return
		case now := <-ticker.C:
			if !exports.Expired(p.current.Load().shared, now.UnixNano()) {
				continue
			}
		}
		p.reloading.Lock()
		err := p.updateAccounts(nil, nil)
		p.reloading.Unlock()
		if err != nil {
			p.log.Error("Resolver: cannot remove imports with expired activation tokens: " + err.Error())
		}
	}
}
