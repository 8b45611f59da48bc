# While a hub cannot have the stream of the sessions, a site sends it messages directly and queues them too. They come again later.
breaks stored-once|heard-once|heard-once-by-group|stored-in-order|stored|stored-promptly|heard
needs account jetstream.max_streams
about send across no-sessions

site shop
account A jetstream.max_streams=2
stream S0 subjects=[a.>,b.>]
stream S1
wait 50ms
wait 50ms
stream S3 at=shop
send b.x at=shop post qos=1
