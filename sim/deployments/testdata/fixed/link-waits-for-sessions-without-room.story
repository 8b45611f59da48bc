# If one end of a link has no room for the stream of the sessions, its streams get nothing for ten seconds, and can lose that.
breaks stored|stored-once|heard-once|stored-promptly|heard|heard-by-group|drained|ends-on-retained
needs stream max_bytes
needs site|account max_file_store|jetstream.max_file
about send no-sessions

site hub max_file_store=524288
site shop
stream S0 max_bytes=524288 subjects=[a.>]
send a.x at=shop count=4 every=1s qos=1
