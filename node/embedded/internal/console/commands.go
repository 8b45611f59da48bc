package console

import (
	"weir/model/mqtt"
	"weir/node/monitor"
)

// Command is a line for a POSIX shell that does what the console does not.
type Command struct {
	Purpose string `json:"purpose"`
	Line    string `json:"line"`
}

// command appends names that users have chosen to a command, so that neither the shell nor the program interprets them.
func command(purpose, line string, names ...string) Command {
	return Command{purpose, monitor.ShellCommand(line, names...)}
}

func serverCommands(server *monitor.Server) []Command {
	commands := []Command{
		command("Show all figures", "nats server info", server.Name),
		command("Read the configuration file again", "nats server config reload", server.ID),
	}
	if server.Cluster.Name != "" {
		commands = append(commands, command("Move all replicas to other servers", "weir drain", server.Name))
	}
	return commands
}

var accountCommands = []Command{
	{"Show limits and use", "nats account info"},
	{"List the streams by size", "nats stream report"},
}

func streamCommands(name string) []Command {
	info := command("Show configuration and state", "nats stream info", name)
	if name == mqtt.StreamName {
		return []Command{info, {"List the sessions", "weir mqtt sessions"}, {"List the retained messages", "weir mqtt retained '#'"}}
	}
	return []Command{
		info,
		command("Read messages", "nats stream view", name),
		command("Count messages by subject", "nats stream subjects", name),
		command("Change the configuration", "nats stream edit --interactive", name),
		command("Delete all but the newest 1,000 messages", "nats stream purge --keep 1000", name),
		command("Delete the stream", "nats stream rm", name),
	}
}

func deadLetterCommands(stream string) []Command {
	return []Command{
		command("List the dead letters", "weir dead-letters list", stream),
		command("Retry all dead letters", "weir dead-letters retry --all", stream),
	}
}

func consumerCommands(stream, name string) []Command {
	return []Command{
		command("Show configuration and state", "nats consumer info", stream, name),
		command("Change the configuration", "nats consumer edit --interactive", stream, name),
		command("Pause for an hour", "nats consumer pause", stream, name, "1h"),
		command("Delete the consumer", "nats consumer rm", stream, name),
	}
}
