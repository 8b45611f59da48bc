package docs

// Section is a group of pages for one thing that a reader is doing.
type Section struct {
	// Part is the part of the manual that the section belongs to.
	Part Part
	// Name is what the reader is doing or looking for, such as "Deploy".
	Name string
	// Topics are those of its pages, in the order of reading.
	Topics []string
}

// Part is one of the three parts of the manual. Its value is its title.
type Part string

const (
	// Guide has the pages that people read, with what most users need.
	Guide Part = "Guide"
	// Reference has the pages for looking things up.
	Reference Part = "Reference"
	// Maintainers has the pages about the tools with which Weir itself is tested. They are in internals/testing.
	Maintainers Part = "For maintainers"
)

// Contents returns the table of contents. Every page stands in it once.
func Contents() []Section {
	return []Section{
		{Guide, "Start", []string{"tutorial", "replication", "guarantees", "index"}},
		{Guide, "Write an application", []string{"streams", "consumers", "failover", "mqtt", "embedding"}},
		{Guide, "Verify", []string{"simulation", "testing-applications", "linearizability"}},
		{Guide, "Deploy", []string{"install", "production", "clusters", "kubernetes", "security", "leafnodes", "sizing", "migrating"}},
		{Guide, "Operate", []string{"monitoring", "maintenance", "upgrading", "backup"}},
		{Guide, "Recover", []string{"replace-server", "lost-majority", "corruption", "restore"}},

		{Reference, "Something went wrong", []string{"troubleshooting", "problems", "rare-cases"}},
		{Reference, "Settings and commands", []string{"options", "settings", "examples", "commands", "plans", "histories"}},
		{Reference, "Features", []string{"jetstream-reference", "mqtt-reference", "security-reference", "monitoring-reference"}},
		{Reference, "Figures", []string{"limits", "metrics", "performance"}},
		{Reference, "Differences and terms", []string{"differences", "glossary"}},

		{Maintainers, "Test tools", []string{
			"simulator", "scenarios", "fuzzing", "properties", "fault-injection", "power-failure-tests", "installations", "controls",
		}},
	}
}

// formerTopics has the names of the pages of earlier releases, by the topic of the page that has taken their place. Scripts, bookmarks
// and the logs of older servers still use them.
var formerTopics = map[string][]string{
	"clusters":             {"zones"},
	"corruption":           {"damage"},
	"fuzzing":              {"searching"},
	"install":              {"running", "configuration"},
	"linearizability":      {"checking"},
	"migrating":            {"import"},
	"monitoring":           {"console", "tracing"},
	"power-failure-tests":  {"guest"},
	"restore":              {"volume-snapshots", "volumes"},
	"security":             {"accounts"},
	"simulation":           {"explorer"},
	"streams":              {"mirrors"},
	"testing-applications": {"testing", "property-tests"},
}
