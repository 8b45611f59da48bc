package docs

// Section is a group of pages for one thing that a reader is doing.
type Section struct {
	// Name is what the reader is doing, such as "Deploy".
	Name string
	// Topics are those of its pages, in the order of reading.
	Topics []string
}

// Contents returns the table of contents. Every page stands in it once.
func Contents() []Section {
	return []Section{
		{Name: "Start", Topics: []string{"tutorial", "replication", "guarantees"}},
		{Name: "Verify", Topics: []string{
			"simulation", "scenarios", "fuzzing", "explorer", "property-tests", "linearizability", "fault-injection", "testing-applications",
			"power-failure-tests",
		}},
		{Name: "Use", Topics: []string{"streams", "consumers", "mirrors", "failover", "mqtt", "embedding"}},
		{Name: "Deploy", Topics: []string{
			"install", "running", "production", "clusters", "zones", "kubernetes", "configuration", "accounts", "security", "leafnodes",
			"sizing", "migrating", "import",
		}},
		{Name: "Operate", Topics: []string{"monitoring", "console", "tracing", "backup", "upgrading", "maintenance", "troubleshooting"}},
		{Name: "Recover", Topics: []string{"replace-server", "lost-majority", "corruption", "volume-snapshots", "restore"}},
		{Name: "Reference", Topics: []string{
			"options", "examples", "differences", "mqtt-reference", "limits", "metrics", "problems", "performance", "glossary", "rare-cases",
		}},
	}
}

// formerTopics has the names that pages had in earlier releases, by their present topic. Scripts, bookmarks and the logs of older servers
// still use them.
var formerTopics = map[string][]string{
	"linearizability":      {"checking"},
	"testing-applications": {"testing"},
	"power-failure-tests":  {"guest"},
	"fuzzing":              {"searching"},
	"corruption":           {"damage"},
	"volume-snapshots":     {"volumes"},
}
