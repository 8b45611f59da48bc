package jsapi

// NotStored returns the error for a publish that found no leader, or lost it, and will never be stored. Clients report it to the
// application, whereas they answer a no-responders status by repeating the message behind later ones.
func NotStored() *Error {
	err := CodeClusterNotAvail.Err()
	err.Description += ": the message was not stored"
	return err
}
