package embedded

import "time"

// activationCheckInterval is how often activation tokens are checked. Their expiry has a resolution of one second.
const activationCheckInterval = time.Second

// expireActivations begins and ends imports with their activation tokens and their accounts, until end is closed.
func (p *process) expireActivations(end <-chan struct{}) {
	ticker := time.NewTicker(activationCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-end:
			return
		case now := <-ticker.C:
			if len(p.current.Load().sharing.Due(now.UnixNano())) == 0 {
				continue
			}
		}
		p.reloading.Lock()
		next := *p.current.Load()
		p.activate(&next, next.sharing.Due(time.Now().UnixNano()), nil)
		p.reloading.Unlock()
	}
}
