# A stream's own publishes overtake an earlier message of the same client, which the stream copies from a source.

site shop
stream S1 at=shop subjects=[a.>,b.>]
publish b.x count=4 every=1s
fault reload-link at=shop link.subscribe.deny=[b.>]
stream S3 from=[S1] subjects=[a.>,b.>]
