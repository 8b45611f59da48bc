# A mirror with interest retention has no reader for two messages. A restore takes the second one, and the mirror then copies the first.

site shop
stream S0 at=shop subjects=[a.*]
stream S1 discard=new max_msgs=5
stream S2 from=[S0,S1] mirror retention=interest
publish a.y
backup shop
publish a.x
wait 1s
rebuild shop
consume C0 stream=S2
