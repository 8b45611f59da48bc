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

// Replies is the inbox prefix for requests made by servers. The server id and a random token follow it.
const Replies = "$SYS._INBOX."
