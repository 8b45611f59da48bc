package monitor

// Remedy says what to do about a problem of the kind. It returns "" if the remedy depends on the cause, and is therefore written where the
// problem is found.
func (k ProblemKind) Remedy() string {
	switch k {
	case ProblemRemoved:
		return "Stop the server once it has handed over its streams, or restart it to join as a new server."
	case ProblemDiskFull:
		return "Enlarge the volume or free space on it, or purge streams that are backed up or no longer needed. Writes then resume " +
			"automatically. See weir help sizing."
	case ProblemCertificateExpired, ProblemCertificateExpiring:
		return "Replace the files of the certificate and its key, and reload the server."
	case ProblemLeafDown:
		return "Check that the hub is running and reachable. This server keeps trying to connect, and its log says why that fails."
	case ProblemNoQuorum:
		return "Fix the problems of these servers, and do not stop a healthy server. The stream then resumes automatically."
	case ProblemMirrorStopped:
		return "The mirror may hold the last copy of the earlier messages. Back the mirror up, and then purge it so that it follows the " +
			"new stream. Or keep this mirror as it is, and create another. See weir help mirrors."
	case ProblemReplicasMissing:
		return "Add a server that suits the stream's placement, in a zone that the stream does not use yet, or make room on such a " +
			"server. The stream then gets its replicas automatically. Or lower its number of replicas. See weir help maintenance."
	case ProblemMemoryShort:
		return "Raise the container's memory limit or GOMEMLIMIT and restart, move streams or clients to other servers, or remove " +
			"messages, consumers and unused MQTT sessions. A shorter duplicate_window holds fewer message IDs."
	case ProblemZoneShared:
		return "Make sure that enough zones have a server with room for the stream, and then run weir rebalance, which moves the replicas " +
			"apart. See weir help maintenance."
	case ProblemStopping:
		return "Do not stop a healthy server until this one is back. See weir help maintenance."
	case ProblemCatchingUp:
		return "The server catches up automatically. Do not stop a healthy server until this one has caught up."
	case ProblemSetAside:
		return "Save these messages with weir salvage DIR --to BACKUP, and restore those that the cluster is missing. Then move the " +
			"quarantined directory out of the data directory. See weir help volume-snapshots."
	case ProblemSourceFailing:
		return "Check that the origin exists and can be reached from this account, and that this stream has room for its messages and " +
			"accepts them. The server keeps trying. See weir help mirrors."
	case ProblemCreateRefused:
		return "Raise the limit that the error names, add a server, or request a lower max_bytes or fewer replicas."
	case ProblemSlowConsumer:
		return "Find these clients in /connz?state=closed. Spread their work over a queue group, or let them read from a stream."
	case ProblemConsumerUnread:
		return "Start the application that reads from the consumer, or pause the consumer if it is not needed now."
	case ProblemConsumerFilter:
		return "Compare the filter with the subjects of the stream, and correct it."
	case ProblemDeadLetters:
		return "Find out why these messages have failed, correct the workers, and run weir dead-letters retry. Or purge the subject if " +
			"the messages are no longer needed. See weir help consumers."
	case ProblemConsumersGone:
		return "Create the consumers again, or delete the stream if nobody needs it. A stream with file storage keeps its consumers."
	case ProblemHandshakeFailed:
		return "The log names the clients and the reasons. Check the names, dates and authorities of the certificates on both sides."
	case ProblemImportUnfinished:
		return "Finish weir import --follow, or run it again. If the old cluster still has the stream, you can delete the unfinished copy " +
			"with weir import --discard."
	default:
		return ""
	}
}
