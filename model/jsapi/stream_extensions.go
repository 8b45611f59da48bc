package jsapi

// MetadataKeepTTL, if "true" in the metadata of a stream, gives a compare-and-set the TTL of the value that it replaces.
const MetadataKeepTTL = ExtensionPrefix + "keep_ttl"

// KeepsTTL reports whether MetadataKeepTTL is on, in a configuration that supports it. A stored configuration need not support it, because
// releases up to 0.6.0 accepted any metadata.
func (c *StreamConfig) KeepsTTL() bool {
	return c.Metadata[MetadataKeepTTL] == "true" && c.keepTTLProblem() == ""
}

// CheckKeepTTL validates MetadataKeepTTL in a normalized configuration. Normalize does not, since it must accept every backup.
func (c *StreamConfig) CheckKeepTTL() *Error {
	if problem := c.keepTTLProblem(); problem != "" {
		return invalidStream("metadata %q %s", MetadataKeepTTL, problem)
	}
	return nil
}

// LeaseOutlastsMaxAge returns the error for a compare-and-set whose TTL is longer than the max_age of a stream with MetadataKeepTTL.
func LeaseOutlastsMaxAge() *Error {
	err := *CodeMessageTTLInvalid.Err()
	err.Description += ": the bucket's own TTL (max_age) would end this lease early; shorten the lease, or raise the TTL of the bucket"
	return &err
}

// keepTTLProblem says what is wrong with the option, or returns "".
func (c *StreamConfig) keepTTLProblem() string {
	switch value, present := c.Metadata[MetadataKeepTTL]; {
	case !present || value == "false":
		return ""
	case value != "true":
		return `must be "true" or "false"`
	case c.Mirror != nil:
		return "can not be used in a mirror; set it on the origin"
	case c.AllowMsgCounter:
		return "can not be used in a stream of counters"
	case !c.AllowMsgTTL:
		return "requires allow_msg_ttl; for a bucket, set a marker TTL"
	case c.MaxMsgsPerSubject != 1:
		// With a history, an older value could become the current one again when the newest expires, unless the stream is a bucket.
		return "requires a history of 1 (max_msgs_per_subject)"
	}
	return ""
}
