package monitor

import "weir/model/rules"

// Versions describes the cluster version and what each server allows it to be. A single server is a cluster of one.
type Versions struct {
	// Active is the cluster version as this server knows it.
	Active rules.Version `json:"cluster_version,omitempty"`
	// Servers has this server first, then the other members of the catalog and all connected servers, by name.
	Servers []ServerVersions `json:"servers,omitempty"`
}

// ServerVersions describes the versions of one server. Of one that is offline only the name is known.
type ServerVersions struct {
	Name    string `json:"name"`
	Offline bool   `json:"offline,omitempty"`
	// Release is empty for a release that does not announce itself.
	Release string `json:"release,omitempty"`
	// Oldest and Newest are the cluster versions at which it can run now. Held is set if hold_version lowers Newest.
	Oldest rules.Version `json:"oldest_version,omitempty"`
	Newest rules.Version `json:"newest_version,omitempty"`
	Held   bool          `json:"held,omitempty"`
	// Format is the format of its data directory; 0 without JetStream.
	Format rules.Version `json:"data_format,omitempty"`
}

// varzWeir is the part of /varz that nats-server does not have.
type varzWeir struct {
	Release string `json:"release,omitempty"`
	Commit  string `json:"commit,omitempty"`
	Versions
}
