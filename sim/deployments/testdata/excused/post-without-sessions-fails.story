# A post gets no ack in an account that cannot create the stream of the sessions.

account A jetstream.max_bytes_required
send a.y post qos=1
