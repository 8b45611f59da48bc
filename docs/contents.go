package docs

// Section is a group of pages for one thing that a reader is doing.
type Section struct {
	// Name is what the reader is doing or looking for, such as "Deploy".
	Name string
	// Topics are those of its pages, in the order of reading.
	Topics []string
}

// Maintainers is the name of the section about the tools with which Weir itself is tested. Its pages are in the directory internals.
const Maintainers = "For maintainers"

// Contents returns the table of contents. Every page stands in it once.
func Contents() []Section {
	return []Section{
		{"Start", []string{"tutorial", "replication", "guarantees", "limitations", "performance", "index"}},
		{"Develop", []string{
			"streams", "consumers", "redelivery", "exactly-once", "buckets", "mirrors", "failover",
			"mqtt", "mqtt-topics", "mqtt-delivery", "mqtt-leafnodes", "embedding",
		}},
		{"Test", []string{"test", "testing-applications", "simulation", "plans", "linearizability"}},
		{"Deploy", []string{
			"install", "production", "clusters", "kubernetes", "sizing", "leafnodes", "fleet", "security", "accounts", "permissions",
			"read-permissions", "authentication", "migrating", "differences",
		}},
		{"Operate", []string{
			"monitoring", "maintenance", "upgrading", "backup", "restore", "undo", "volume-snapshots",
			"replace-server", "lost-majority", "corruption", "troubleshooting",
		}},
		{"Reference", []string{"options", "examples", "histories", "limits", "metrics"}},
		{Maintainers, []string{"simulator", "scenarios", "fault-injection"}},
	}
}
