package event

// Claims is a system account request that the host answers, because it concerns account JWTs or the process.
type Claims struct {
	// Subject and Reply are the subjects of the request. Reply is empty if no response is wanted.
	Subject, Reply string
	// Body is the payload. The host may retain it.
	Body []byte
}

// Request is a request that the host publishes. Responses arrive as Claims whose Subject is Reply.
type Request struct {
	// Account is where it is published, to Subject.
	Account, Subject string
	// Reply is one of the subjects that begin with Replies and the id of the server.
	Reply string
	// Header is empty or a block of headers, Body the request.
	Header, Body []byte
}

// Replies is the inbox prefix for requests made by servers. The server id and a number follow it.
const Replies = "$SYS._INBOX."

// Uplink configures an outgoing leaf node connection to a hub.
type Uplink struct {
	// Account is the account here that the link belongs to.
	Account string
	// User, Password and Token are what the hub is told; JWT and Seed are those of a credentials file, or a key alone. Empty ones are left
	// out. Seed signs what the hub asks to sign.
	User, Password, Token, JWT, Seed string
	// DenyImports are patterns of subjects that the hub is not asked for, DenyExports of those that it does not get.
	DenyImports, DenyExports []string
}
