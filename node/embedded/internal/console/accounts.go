package console

import (
	"maps"
	"slices"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Account is a row of the list of accounts.
type Account struct {
	// Name is for people. ID is the same, or with operators the public key.
	Name string `json:"account"`
	ID   string `json:"account_id"`
	// Clients, Leafs and Rate, the messages published a second, are those of one server until reports are merged.
	Clients int     `json:"clients"`
	Leafs   int     `json:"leafs"`
	Rate    float64 `json:"rate"`
	Streams int     `json:"streams"`
	// Limits are empty without JetStream.
	Limits  []Limit `json:"limits,omitempty"`
	Trouble bool    `json:"trouble,omitempty"`

	config *jsapi.AccountLimits
}

func (a *Account) selectedBy(s *selection) bool {
	return within(s.Account, a.ID) && s.matches(a.Name, a.ID)
}

// rank is by name alone, because no server knows the sums.
func (a *Account) rank(*selection) rank { return rank{Name: [3]string{a.Name, a.ID}} }

func (v *inventory) addAccounts(snapshot *monitor.Snapshot, name func(string) string, h *history) {
	streams := map[string][]*monitor.CatalogStream{}
	for i := range snapshot.Catalog {
		s := &snapshot.Catalog[i]
		streams[s.Account] = append(streams[s.Account], s)
	}
	configs := map[string]*jsapi.AccountLimits{}
	if j := snapshot.JetStream; j != nil {
		for i := range j.Accounts {
			configs[j.Accounts[i].Name] = &j.Accounts[i].Limits
		}
	}

	for _, t := range snapshot.Tenants {
		of := object{account: t.Name}
		v.accounts = append(v.accounts, Account{
			Name: name(t.Name), ID: t.Name, Clients: t.Connections, Leafs: t.Leafs, Rate: h.rate(of), Streams: len(streams[t.Name]),
			Limits: accountLimits(configs[t.Name], streams[t.Name]), Trouble: v.troubles[of] != "", config: configs[t.Name],
		})
	}
}

func accountLimits(config *jsapi.AccountLimits, streams []*monitor.CatalogStream) (limits []Limit) {
	if config == nil {
		return nil
	}
	if config.Tiers == nil {
		return tierLimits("", *config, streams)
	}
	for _, tier := range slices.Sorted(maps.Keys(config.Tiers)) {
		limits = append(limits, tierLimits(tier, config.Tiers[tier], streams)...)
	}
	return limits
}

// tierLimits counts as the limits are enforced: a tier pays once for a stream, and an account without tiers for each replica.
func tierLimits(tier string, config jsapi.AccountLimits, streams []*monitor.CatalogStream) []Limit {
	var used, reserved [2]uint64 // by storage type
	var number uint64
	for _, s := range streams {
		charged := uint64(1)
		if tier == "" {
			charged = uint64(max(s.Config.Replicas, 1))
		} else if jsapi.TierName(s.Config.Replicas) != tier {
			continue
		}
		number++
		used[s.Config.Storage] += charged * s.Bytes
		reserved[s.Config.Storage] += charged * uint64(max(s.Config.MaxBytes, 0))
	}

	if tier != "" {
		tier = ", " + tier
	}
	limits := []Limit{
		{"File storage" + tier, "max_file", used[jsapi.FileStorage], config.MaxStore, inBytes},
		{"Memory storage" + tier, "max_mem", used[jsapi.MemoryStorage], config.MaxMemory, inBytes},
		{"Streams" + tier, "max_streams", number, positive(config.MaxStreams), ""},
	}
	if n := reserved[jsapi.FileStorage]; n > 0 {
		limits = append(limits, Limit{"File storage reserved by streams" + tier, "max_file", n, config.MaxStore, inBytes})
	}
	if n := reserved[jsapi.MemoryStorage]; n > 0 {
		limits = append(limits, Limit{"Memory reserved by streams" + tier, "max_mem", n, config.MaxMemory, inBytes})
	}
	return limits
}

func (a *Account) detail() *Detail {
	d := &Detail{Limits: a.Limits, Commands: accountCommands}
	switch {
	case a.config == nil:
	case a.config.Tiers != nil:
		d.Config = document(a.config.Tiers)
	default:
		d.Config = document(a.config)
	}
	return d
}

// add adds what another server knows of the account.
func (a *Account) add(other *Account) {
	a.Clients += other.Clients
	a.Leafs += other.Leafs
	a.Rate += other.Rate
	a.Trouble = a.Trouble || other.Trouble
	if a.Limits == nil {
		a.Streams, a.Limits = other.Streams, other.Limits
	}
}
