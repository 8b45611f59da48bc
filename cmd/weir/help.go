package main

import (
	"github.com/spf13/cobra"

	"weir/docs"
)

// helpTopics returns the pages of the manual in the form that cobra lists as additional help topics: commands that can not be run.
func helpTopics() []*cobra.Command {
	var topics []*cobra.Command
	for _, page := range docs.Pages() {
		if page.Topic == "import" { // the command shows it
			continue
		}
		topics = append(topics, &cobra.Command{Use: page.Topic, Short: page.Title, Long: page.Text})
		if page.Topic == "backup" {
			addBackupCommands(topics[len(topics)-1])
		}
		if page.Topic == "mqtt" {
			addMQTTCommands(topics[len(topics)-1])
		}
	}
	return topics
}
