# The disk fills just as a worker acknowledges a message. The ack gets no answer, and the message comes again.

site hub servers=3 volume=20971520
stream S0 subjects=[a.>]
consume C1 server=2 stream=S0
publish a.x count=30 size=419430
